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
TABLES = "psql -q" + "".join(
    f" -c 'CREATE TABLE IF NOT EXISTS started_{name} ()'" for name in ("orders", "sessions", "beats")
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
    assert stages["requests"].endswith("HTTP 302 to /home, after it ran SQL")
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
        (
            {"http": post("/visit")},
            "database",
            ["no write of data was seen to depend on POST", "started_sessions"],
        ),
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
# Without keepalives, it would wait for ever if the power failed in the middle of a query.
timeouts = {"connect_timeout": 2, "keepalives_idle": 1, "keepalives_interval": 1, "tcp_user_timeout": 3000}
while True:
    try:
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, **timeouts) as db:
            for number in range(10**9):
                db.execute("SELECT 1" if number % 20 else "INSERT INTO started_beats SELECT")
                time.sleep(0.001)
    except psycopg.Error:
        time.sleep(0.2)
"""
SCRIPT = """
import http.client, sys, time
while True:
    connection = http.client.HTTPConnection("localhost", 8000)
    connection.request("POST", "/orders", headers={"Cookie": sys.argv[1]})
    connection.getresponse().read()
    time.sleep(0.2)
"""
BESIDE_A_WORKER = {
    "env": {"SHOP_DELAY": "0.05"},
    "processes": {"worker": [sys.executable, "-c", BUSY_WORKER]},
}


def script(cookie):
    processes = {**BESIDE_A_WORKER["processes"], "web": [sys.executable, "-c", SERVICE]}
    argv = [sys.executable, "-c", SCRIPT, cookie]
    return {"processes": processes, "wait_for_port": 8000, "argv": argv, "start_timeout": 20}


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ({"http": post("/orders"), "login": post("/enter")}, "requests cause: insert started_orders"),
        ({"http": {**post("/orders"), "status": 302}}, "no write of data was seen to depend on POST"),
        ({"http": post("/visit")}, "no write of data was seen to depend on POST"),
        ({"http": post("/static")}, "no write of data was seen to depend on POST"),
        (
            {"http": post("/visit"), "must_write": "started_sessions"},
            "requests cause: insert started_sessions",
        ),
        ({"http": post("/visit"), "must_write": "started_beats"}, "no write to started_beats was seen"),
        ({"http": post("/static"), "must_write": False}, "your program commits: insert started_beats"),
        (script("id=1"), "requests cause: insert started_orders"),
        (script(""), "no write of data was seen to depend on the load script"),
    ],
    ids=[
        "works",
        "stated status",
        "only sessions",
        "error page",
        "stated table",
        "table of the worker",
        "only reads",
        "script",
        "script is turned away",
    ],
)
async def test_the_writes_of_a_worker_do_not_count_for_the_requests(run, command, text):
    result = await run(drill(**{**BESIDE_A_WORKER, **command}))
    stages = read_stages(result.folder)
    is_refused = text.startswith("no write")
    assert [stage.has_failed for stage in stages if text in stage.text] == [is_refused], stages
    assert bool(result.history.faults) != is_refused


@pytest.mark.parametrize(
    ("second", "text"),
    [
        (post("/orders"), "requests cause: insert started_orders"),
        (
            {**post("/visit"), "must_write": "started_sessions"},
            "insert started_orders and insert started_sessions",
        ),
        (post("/static"), "no write of data was seen to depend on POST http://localhost:8000/static"),
        ({**post("/static"), "must_write": False}, "requests cause: insert started_orders"),
    ],
    ids=["same table", "own table", "stores nothing", "only reads"],
)
async def test_each_request_must_cause_its_own_write(run, second, text):
    result = await run(drill(login=post("/enter"), http=[post("/orders"), second]))
    stage = next(stage for stage in read_stages(result.folder) if text in stage.text)
    assert stage.has_failed == text.startswith("no write")
    assert bool(result.history.faults) != stage.has_failed


REPORTING_WORKER = """
import itertools, os, time, psycopg
with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as db:
    for number in itertools.count():
        print("invoke", number, flush=True)
        db.execute("INSERT INTO started_beats SELECT")
        print("ok", number, flush=True)
        time.sleep(0.1)
"""


@pytest.mark.parametrize("stated", [{}, {"must_write": True}], ids=["not set", "true"])
async def test_a_stated_must_write_applies_without_a_fault_and_beside_reported_operations(run, stated):
    processes = {"worker": [sys.executable, "-c", REPORTING_WORKER]}
    result = await run(drill(has_fault=False, processes=processes, http=post("/static"), **stated))
    last = read_stages(result.folder)[-1]
    assert last.has_failed == last.text.startswith("no write of data") == bool(stated), last.text


BATCHING_SERVICE = """
import http.server, os, threading, time, psycopg
pending = threading.Event()
def store_batches():
    while True:
        time.sleep(5)
        if pending.is_set():
            pending.clear()
            with psycopg.connect(os.environ["DATABASE_URL"]) as db:
                db.execute("INSERT INTO started_orders DEFAULT VALUES")
class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        pending.set()
        self.send_response(202)
        self.end_headers()
    def log_message(self, *arguments): pass
threading.Thread(target=store_batches).start()
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Shop).serve_forever()
"""


async def test_requests_that_are_stored_in_batches_count_as_writes(run):
    argv = [sys.executable, "-c", BATCHING_SERVICE]
    result = await run(drill(has_fault=False, argv=argv, http=post("/orders"), must_write=True))
    texts = [stage.text for stage in read_stages(result.folder)]
    assert "a pause shows that the requests cause: insert started_orders" in texts


@pytest.mark.alone
@pytest.mark.parametrize(("path", "verdict"), [("/nothing", "unknown"), ("/visit", "pass")])
async def test_a_form_that_keeps_redirecting_during_an_outage_prevents_a_pass(run, path, verdict):
    command = {
        **BESIDE_A_WORKER,
        "setup": TABLES,
        "argv": [sys.executable, "-c", SERVICE],
        "login": post("/enter"),
        "http": [post("/orders"), {**post(path), "must_write": False}],
    }
    timeline = [{"at": 4, "fault": "host_power_off", "on": "primary", "heal": 6}]
    document = {"workload": {"command": command}, "timeline": timeline, "duration": 90, "until": "recovered"}
    result = await run(json.dumps({**document, "checks": {"outage_s": 60}}))
    outage = result.report().check("outage")
    assert outage.verdict == verdict, outage.summary
    assert ("/nothing kept redirecting" in outage.summary) == (verdict == "unknown")
