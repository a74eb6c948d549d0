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
