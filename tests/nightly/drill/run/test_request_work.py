"""A service cannot pass on a real cluster by answering 200 while it stores nothing."""

import json
import sys

import pytest

pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.timeout(300)]

SERVICE = """
import http.server, os, sys, psycopg
class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2, tcp_user_timeout=2000) as db:
                db.execute("INSERT INTO answered_orders DEFAULT VALUES")
            self.send_response(200)
        except psycopg.Error:
            self.send_response(int(sys.argv[1]))
        self.end_headers()
    def log_message(self, *arguments): pass
http.server.ThreadingHTTPServer.request_queue_size = 100
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Shop).serve_forever()
"""


@pytest.mark.parametrize(("status_of_error", "verdict"), [("503", "pass"), ("200", "unknown")])
async def test_a_service_that_hides_database_errors_does_not_pass(run, status_of_error, verdict):
    command = {
        "setup": "psql -q -c 'CREATE TABLE IF NOT EXISTS answered_orders ()'",
        "argv": [sys.executable, "-c", SERVICE, status_of_error],
        "http": {"url": "http://localhost:8000/orders", "form": {}},
    }
    timeline = [{"at": 4, "fault": "host_power_off", "on": "primary", "heal": 6}]
    document = {"workload": {"command": command}, "timeline": timeline, "duration": 90, "until": "recovered"}
    result = await run(json.dumps({**document, "checks": {"outage_s": 60}}))
    outage = result.report().check("outage")
    assert outage.verdict == verdict, outage.summary
    assert ("without any inserts into answered_orders" in outage.summary) == (verdict == "unknown")


SLOW_SERVICE = """
import http.server, os, sys, time, psycopg
class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        due = time.monotonic() + 0.09
        while True:
            try:
                with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2, tcp_user_timeout=2000) as db:
                    db.execute("INSERT INTO answered_orders DEFAULT VALUES")
                break
            except psycopg.Error:
                time.sleep(0.2)
        time.sleep(max(0, due - time.monotonic()))
        self.send_response(200)
        self.end_headers()
    def log_message(self, *arguments): pass
http.server.HTTPServer.request_queue_size = 1000
http.server.HTTPServer.handle_error = lambda *arguments: None
getattr(http.server, sys.argv[1])(("127.0.0.1", 8000), Shop).serve_forever()
"""


@pytest.mark.parametrize(
    ("server", "rate", "verdict"),
    [("HTTPServer", "10/s", "fail"), ("HTTPServer", "2/s", "pass"), ("ThreadingHTTPServer", "10/s", "pass")],
)
async def test_a_backlog_is_named_as_the_cause_and_its_advice_cures_it(run, server, rate, verdict):
    command = {
        "setup": "psql -q -c 'CREATE TABLE IF NOT EXISTS answered_orders ()'",
        "argv": [sys.executable, "-c", SLOW_SERVICE, server],
        "http": {"url": "http://localhost:8000/orders", "form": {}},
        "http_rate": rate,
        "http_timeout": 1,
    }
    timeline = [{"at": 4, "fault": "host_power_off", "on": "primary", "heal": 6}]
    document = {"workload": {"command": command}, "timeline": timeline, "duration": 40}
    result = await run(json.dumps({**document, "checks": {"outage_s": 25}}))
    outage = result.report().check("outage")
    assert outage.verdict == verdict, outage.summary
    assert ("http_rate" in str(outage.cause)) == (verdict == "fail")
