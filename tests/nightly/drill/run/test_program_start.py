"""The stages of a program's start on a real cluster: sidecars, set-up, login and requests."""

import json
import sys

import pytest
from skips import needs

from outlast._internal.results.history.rehearsal import read_stages

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

SERVICE = """
import http.server, os, time, psycopg
class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print("cookie", self.headers["Cookie"], "key", os.environ.get("SHOP_SECRET"))
        time.sleep(float(os.environ.get("SHOP_DELAY", 0)))
        table = {"/orders": "started_orders", "/visit": "started_sessions"}.get(self.path)
        if table and (self.headers["Cookie"] or self.path == "/visit"):
            with psycopg.connect(os.environ["DATABASE_URL"]) as db:
                db.execute(f"INSERT INTO {table} DEFAULT VALUES")
        self.send_response(200 if self.path in ("/enter", "/static") else 302)
        self.send_header("Set-Cookie", "id=%s7Cookie" % "Canary")
        self.send_header("Location", "/home")
        self.end_headers()
    def log_message(self, *arguments): pass
http.server.ThreadingHTTPServer.request_queue_size = 100
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Shop).serve_forever()
"""
TABLES = (
    "psql -qc 'CREATE TABLE IF NOT EXISTS started_orders (); CREATE TABLE IF NOT EXISTS started_sessions ()'"
)
REDIS = "redis-server --port 56379 --save ''"


def post(path):
    return {"url": f"http://localhost:8000{path}", "form": {}}


def drill(*, has_fault=True, **command):
    command = {"setup": TABLES, "argv": [sys.executable, "-c", SERVICE], **command}
    timeline = [{"at": 1, "fault": "backend_terminate", "on": "primary"}] * has_fault
    return json.dumps({"workload": {"command": command}, "timeline": timeline, "duration": 3})


@needs("redis-server")
@pytest.mark.parametrize("is_private", [False, True])
async def test_a_program_with_a_sidecar_a_file_of_variables_and_a_login_works(run, tmp_path, is_private):
    project = tmp_path / "project"
    project.mkdir()
    (project / ".env").write_text("SHOP_SECRET='Canary7Key'\nDATABASE_URL=postgresql://shop.invalid/shop\n")
    result = await run(
        drill(
            has_fault=False,
            directory=str(project),
            private_directory=is_private,
            env_file=".env",
            sidecars={"redis": f"touch by-sidecar; exec {REDIS}"},
            setup=["redis-cli -e -p 56379 set a 1", TABLES],
            processes={"reader": "test -e by-sidecar && redis-cli -e -p 56379 ping && exec sleep 600"},
            login=post("/enter"),
            http=post("/orders"),
        )
    )
    stages = {stage.name: stage.text for stage in read_stages(result.folder)}
    assert result.verdict == "pass", stages
    assert list(stages) == ["sidecars", "set-up", "program", "login", "requests", "database"]
    assert stages["requests"].endswith("HTTP 302 to /home, with queries")
    assert stages["database"] == "your program commits: insert started_orders"
    assert "Ready to accept" in (result.folder / "sidecars.log").read_text()
    assert "key REDACTED" in (result.folder / "output.log").read_text()
    stored = [path for path in result.folder.rglob("*") if path.is_file()]
    assert [path for path in stored if b"Canary7" in path.read_bytes()] == []


@pytest.mark.parametrize(
    ("command", "stage", "words"),
    [
        (
            {"sidecars": {"cache": "echo no memory; exit 3"}},
            "sidecars",
            ["cache exited with code 3", "no memory"],
        ),
        (
            {"sidecars": {"cache": "sleep 99"}, "start_timeout": 1},
            "sidecars",
            ["did not listen on any socket"],
        ),
        (
            {"setup": "psql -c 'SET session_replication_role = replica' 2>/dev/null"},
            "set-up",
            ["exit code 1", 'logged ERROR: permission denied to set parameter "session_replication_role"'],
        ),
        (
            {"setup": "echo Error: no disk; seq 30; false"},
            "set-up",
            ["Printed: Error: no disk", "output.log"],
        ),
        (
            {"setup": "psql -c 'CREATE EXTENSION no_such' 2>/dev/null"},
            "set-up",
            ["extension no_such is missing"],
        ),
        ({"http": post("/orders")}, "requests", ["only redirects (HTTP 302 to /home), and does no work"]),
        ({"http": post("/visit")}, "database", ["stores nothing but sessions"]),
        (
            {"http": post("/static")},
            "database",
            ["no request and no process of your program uses the database"],
        ),
        (
            {"http": post("/orders"), "login": {**post("/enter"), "status": 302}},
            "login",
            ["200, and not 302"],
        ),
    ],
)
async def test_a_stage_that_fails_ends_the_run_with_its_evidence(run, command, stage, words):
    result = await run(drill(**command))
    failed = read_stages(result.folder)[-1]
    assert (result.verdict, result.history.faults) == ("invalid", ())
    assert (failed.name, failed.has_failed) == (stage, True), failed.text
    assert [part for part in words if part not in failed.text] == [], failed.text


async def test_a_sidecar_that_exits_later_is_no_fault_of_the_program(run):
    server = f"{sys.executable} -m http.server 8001 --bind 127.0.0.1"
    cache = f"{server} & until psql -c 'TABLE started_end'; do sleep 0.2; done"
    writer = "while psql -qc 'INSERT INTO started_orders DEFAULT VALUES' || true; do sleep 0.1; done"
    ender = "psql -c 'SELECT pg_sleep(99)'; psql -c 'CREATE TABLE started_end ()'; sleep 99"
    result = await run(
        drill(sidecars={"cache": f"{cache}; exit 4"}, argv=["sh", "-c", writer], processes={"e": ender})
    )
    assert result.verdict == "invalid"
    assert result.report().check("experiment").summary.startswith("the sidecar cache exited with code 4")


BUSY_WORKER = """
import os, time, psycopg
while True:
    try:
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, connect_timeout=2) as db:
            db.execute("INSERT INTO started_orders SELECT")
            for number in range(10**9):
                db.execute("SELECT 1" if number % 100 else "INSERT INTO started_orders SELECT")
    except psycopg.Error:
        time.sleep(0.2)
"""


@pytest.mark.parametrize(("has_login", "verdict"), [(False, "unknown"), (True, "pass")])
async def test_a_busy_worker_does_not_hide_a_form_that_only_redirects(run, has_login, verdict):
    command = {
        "setup": TABLES,
        "argv": [sys.executable, "-c", SERVICE],
        "env": {"SHOP_DELAY": "0.05"},
        "processes": {"worker": [sys.executable, "-c", BUSY_WORKER]},
        **({"login": post("/enter")} if has_login else {}),
        "http": post("/orders"),
    }
    timeline = [{"at": 4, "fault": "host_power_off", "on": "primary", "heal": 6}]
    document = {"workload": {"command": command}, "timeline": timeline, "duration": 90, "until": "recovered"}
    result = await run(json.dumps({**document, "checks": {"outage_s": 60}}))
    outage = result.report().check("outage")
    assert outage.verdict == verdict, outage.summary
    assert ("kept redirecting" in outage.summary) != has_login
