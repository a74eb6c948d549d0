"""``outlast assess DIR -- PROGRAM`` runs the program through the proxies in the user's files."""

import shutil
import sys

import pytest
from checkout import CHECKOUT
from program import outlast

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(600)]

CLUSTERS = CHECKOUT / "benchmarks/detection_corpus/clusters"
PROGRAM = """
import os, socket, sys, time
import psycopg

socket.gethostbyname("db2")
db = None
while True:
    try:
        if db is None or (db.closed and sys.argv[1] == "reconnects"):
            db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, connect_timeout=2, prepare_threshold=None)
        db.execute("INSERT INTO beats VALUES (1)")
    except psycopg.Error as error:
        print(error)
    time.sleep(0.1)
"""


@pytest.fixture(autouse=True)
def in_the_programs_directory(tmp_path, monkeypatch):
    (tmp_path / "app.py").write_text(PROGRAM)
    monkeypatch.chdir(tmp_path)


def assess(behaviour: str, *options: str) -> dict:
    return outlast(
        *("assess", "prod", "--json", "--set=workload.command.learn=5s", *options),
        *("--setup", "psql -c 'CREATE TABLE beats (n int)'"),
        *("--", sys.executable, "app.py", behaviour),
        timeout_s=500,
    ).json


@pytest.mark.parametrize("manager", ["repmgr", "pgpool"])
def test_a_sound_program_passes_although_the_old_primary_stays_down(manager):
    shutil.copytree(CLUSTERS / manager, "prod")
    assessment = assess("reconnects", "--only=postgres-kill,proxy-restart")
    assert assessment["selected_verdict"] == "pass", assessment


def test_a_long_outage_ends_the_session_of_a_program_that_never_reconnects():
    shutil.copytree(CLUSTERS / "repmgr", "prod")
    assessment = assess("gives up", "--only=long-outage", "--rto=10s")
    assert [finding["caused_by_cluster"] for finding in assessment["findings"]] == [False], assessment


def test_a_pooler_that_waits_for_a_dead_primary_is_at_fault_itself(tmp_path):
    shutil.copytree(CLUSTERS / "repmgr", "prod")
    file = tmp_path / "prod/pool/etc/pgbouncer/pgbouncer.ini"
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(line for line in lines if not line.startswith(("tcp_", "query_timeout"))))
    assessment = assess("reconnects", "--only=primary-power-off", "--rto=30s")
    assert [finding["caused_by_cluster"] for finding in assessment["findings"]] == [True], assessment
