"""A small web service under ``http``, on a real cluster."""

import json
import sys

import pytest

from outlast._internal.results.report.summary import summarize

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

SERVICE = """
import http.server, itertools, sys, psycopg
pool, turn = [None] * 4, itertools.count()
class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200 if self.path == "/health" else 404)
    def do_POST(self):
        slot, number = next(turn) % 4, self.rfile.read(int(self.headers["Content-Length"]))
        print(self.headers["Cookie"])
        try:
            pool[slot] = pool[slot] or psycopg.connect(autocommit=True)
            pool[slot].execute("INSERT INTO web_orders VALUES (%s)", [int(number)])
        except psycopg.OperationalError:
            if slot < int(sys.argv[1]):
                pool[slot] = None
            return self.answer(500)
        self.answer(201)
    def answer(self, status):
        self.send_response(status)
        self.end_headers()
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Shop).serve_forever()
"""
ORDER = {
    "url": "http://localhost:8000/orders",
    "body": "$OUTLAST_REQUEST",
    "headers": {"Cookie": "id=canary-1"},
}


def drill(reconnecting, *requests):
    command = {
        "setup": "psql -c 'DROP TABLE IF EXISTS web_orders; CREATE TABLE web_orders (id int PRIMARY KEY)'",
        "argv": [sys.executable, "-c", SERVICE, str(reconnecting)],
        "http": requests,
    }
    timeline = [{"at": 1, "fault": "backend_terminate", "on": "primary"}]
    checks = {"outage_s": 6, "availability": 0.8}
    return json.dumps(
        {"workload": {"command": command}, "timeline": timeline, "duration": 12, "checks": checks}
    )


async def test_a_service_that_reconnects_passes_and_its_secret_is_not_stored(run):
    result = await run(drill(4, "http://localhost:8000/health", ORDER))
    report = result.report()
    assert result.verdict == "pass", summarize(report).headline
    health, orders = report.program.http
    assert (health.failed, orders.errors) == (0, {"HTTP 500": 4})
    assert orders.succeeded > 50
    stored = [path for path in result.folder.rglob("*") if path.is_file()]
    assert [path for path in stored if b"canary-1" in path.read_bytes()] == []


@pytest.mark.alone
async def test_a_service_fails_if_only_one_of_four_connections_returns(run):
    report = (await run(drill(1, "http://localhost:8000/health", ORDER))).report()
    assert (report.check("outage").verdict, report.check("availability").verdict) == ("fail", "fail")
    assert "POST http://localhost:8000/orders: " in report.check("outage").summary


async def test_a_url_that_does_not_exist_stops_the_run(run):
    result = await run(drill(4, ORDER, "http://localhost:8000/odrers"))
    assert (result.verdict, result.history.faults) == ("invalid", ())
    assert "rejects GET http://localhost:8000/odrers" in summarize(result.report()).headline
