"""Sessions with Docker Compose, patronictl, pg_autoctl and PCP, each command replaced by Outlast's equivalent."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.builds.install import find
from outlast._internal.systems.pgpool.system import TOOLS

pytestmark = pytest.mark.timeout(400)

EXAMPLES = CHECKOUT / "examples"
LINE_TIMEOUT_S = 120


@dataclass(frozen=True)
class Line:
    """Another tool's command, the shell command that replaces it, and a pattern for its output."""

    theirs: str
    ours: str
    prints: str = ""


def shell(line: str) -> str:
    """Run a shell line with Outlast's and PostgreSQL's programs on PATH, and return its output."""
    programs = (Path(sys.executable).parent, Path(find(None).program("psql")).parent)
    path = os.pathsep.join((*map(str, programs), os.environ["PATH"]))
    done = subprocess.run(
        ["bash", "-c", line],
        env={**os.environ, "PATH": path},
        capture_output=True,
        text=True,
        timeout=scaled(LINE_TIMEOUT_S),
        check=False,
    )
    assert done.returncode == 0, f"{line}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def play(lines: Sequence[Line]) -> None:
    for line in lines:
        said = shell(line.ours)
        assert re.search(line.prints, said), f"{line.theirs}\n{line.ours}\n{said}"


@contextmanager
def brought_up(*words: str) -> Iterator[None]:
    up = outlast("up", *words, "--profile", "fast", "--set", "ports={}")
    assert up.code == 0, up.err
    try:
        yield
    finally:
        down = outlast("down", "--all", "--json")
        assert down.json["residue"] == [], down.err


CREATE = """CREATE TABLE test_data (id SERIAL PRIMARY KEY, test_value VARCHAR(255),
 insert_timestamp TIMESTAMP DEFAULT NOW(), update_timestamp TIMESTAMP DEFAULT NOW(),
 operation_type VARCHAR(20) DEFAULT 'INSERT'); CREATE INDEX idx_test_timestamp ON test_data(insert_timestamp);"""
REPLICATION = """SELECT usesysid, usename, application_name, client_addr, state, sync_state,
 write_lag, flush_lag, replay_lag FROM pg_stat_replication;"""
SLOTS = "SELECT slot_name, slot_type, active, restart_lsn FROM pg_replication_slots;"

SIX_NODES = (
    Line("docker compose config", f"outlast validate {EXAMPLES / 'cluster.yaml'}", "patroni"),
    Line(
        "docker exec pg-node-1 pg_isready -U appuser -d appdb",
        "outlast exec pg-node-1 -- pg_isready -h 127.0.0.1 -U appuser -d appdb",
        "accepting connections",
    ),
    Line(
        'docker exec pg-node-1 psql -U appuser -d appdb -c "CREATE TABLE test_data …"',
        f'outlast psql --node pg-node-1 -- -c "{CREATE}"',
        "CREATE INDEX",
    ),
    Line(
        'docker compose ps | Select-String "pg-node"',
        'outlast ps | grep "pg-node"',
        r"(?s)pg-node-1 +primary.*pg-node-6 +read-only",
    ),
    Line(
        "docker exec pg-node-1 psql … FROM pg_stat_replication",
        f'outlast psql --superuser --node pg-node-1 -- -c "{REPLICATION}"',
        r"\(5 rows\)",
    ),
    Line(
        "docker exec pg-node-1 psql … FROM pg_replication_slots",
        f'outlast psql --superuser --node pg-node-1 -- -c "{SLOTS}" | grep -c "| t "',
        "^5$",
    ),
    Line("docker logs pg-node-1", "outlast logs pg-node-1", "pg-node-1"),
    Line("docker compose restart pg-node-2", "outlast restart pg-node-2", "restarted pg-node-2"),
    Line(
        'docker exec pg-node-1 psql -c "SELECT * FROM pg_stat_replication;"',
        'outlast psql --superuser --node pg-node-1 -- -c "SELECT * FROM pg_stat_replication;"',
        r"\(5 rows\)",
    ),
    Line(
        "docker network inspect …", "outlast status --json | jq -r '.nodes[].address'", r"\d+\.\d+\.\d+\.\d+"
    ),
    Line("docker compose down --remove-orphans", "outlast down", "left behind: nothing"),
    Line("docker volume ls | Select-String …", "outlast ls labs --json", r'"labs": \[\]'),
)


@pytest.mark.slow
def test_six_nodes_can_be_inspected_as_with_compose() -> None:
    with brought_up("six-node"):
        play(SIX_NODES)


ENV = """LOAD_SCHEMA=true
LOAD_TEST_DATA=true
APP_USER=admin
APP_PASSWORD=admin
POSTGRES_PASSWORD=postgres_password
PG_HBA_CIDR=0.0.0.0/0
"""
PRIMARY = """outlast status --json | jq -r '.nodes[] | select(.reportedstate == "primary") | .nodename'"""
PORT = "$(outlast status --json | jq '.nodes[] | select(.role == \"%s\") | .published_port' | head -1)"
PSQL = f"PGPASSWORD=postgres_password psql -h 127.0.0.1 -p {PORT} -U postgres -d healthcare_db"
ON_PRIMARY, ON_REPLICA = PSQL % "primary", PSQL % "standby"
LOAD = """INSERT INTO appointments (patient_id, provider_id, facility_id, appointment_date, appointment_time,
 duration_minutes, appointment_type, status, chief_complaint)
SELECT p.patient_id, pr.provider_id, f.facility_id, CURRENT_DATE + (random() * 30)::int,
 '08:00:00'::time + (random() * 8)::int * '01:00:00'::interval, 30, 'consultation', 'scheduled', 'Load test appointment'
FROM patients p CROSS JOIN healthcare_providers pr CROSS JOIN medical_facilities f LIMIT 100;
"""
SHOW_STATE = "docker compose exec pgaf-monitor bash /opt/pgaf/show-state.sh | jq"

CLINIC_BEFORE = (
    Line(
        "docker compose --env-file .env ps", "outlast ps", r"(?s)postgres-primary +primary.*postgres-replica2"
    ),
    Line(SHOW_STATE, "outlast status --json | jq", '"nodes"'),
    Line(
        f"{SHOW_STATE} '.nodes[] | {{name: .nodename, state: .reportedstate}}'",
        "outlast status --json | jq -c '.nodes[] | {name: .nodename, state: .reportedstate}'",
        r'{"name":"postgres-primary","state":"primary"}',
    ),
    Line(
        'psql -p 5432 … -c "SELECT pg_is_in_recovery();"',
        f'{ON_PRIMARY} -tAc "SELECT pg_is_in_recovery();"',
        "^f",
    ),
    Line(
        'psql -p 5433 … -c "SELECT pg_is_in_recovery();"',
        f'{ON_REPLICA} -tAc "SELECT pg_is_in_recovery();"',
        "^t",
    ),
    Line(
        'psql … -c "SELECT COUNT(*) FROM medical_facilities;"',
        f'{ON_PRIMARY} -tAc "SELECT COUNT(*) FROM medical_facilities;"',
        "^3$",
    ),
    Line(f"CURRENT_PRIMARY=$({SHOW_STATE} …)", PRIMARY, "^postgres-primary$"),
    Line("docker compose stop $CURRENT_PRIMARY", f"outlast stop $({PRIMARY})", "stopped postgres-primary"),
)
CLINIC_AFTER = (
    Line(
        'psql … -c "SELECT COUNT(*) FROM patients;"',
        f'{ON_PRIMARY} -tAc "SELECT COUNT(*) FROM patients;"',
        "^15$",
    ),
    Line(
        "docker compose start $CURRENT_PRIMARY", "outlast start postgres-primary", "started postgres-primary"
    ),
    Line(
        "docker compose exec pgaf-monitor bash /opt/pgaf/perform-failover.sh",
        "outlast failover",
        "became the primary after",
    ),
    Line(
        "psql … INSERT INTO audit_log …",
        f'{ON_PRIMARY} -c "INSERT INTO audit_log (actor, action, context)'
        " VALUES ('test_user', 'controlled_failover_test', '{\\\"test\\\": true}');\"",
        "INSERT 0 1",
    ),
    Line(
        "psql … SELECT * FROM audit_log WHERE actor = 'test_user'",
        f"{ON_PRIMARY} -c \"SELECT * FROM audit_log WHERE actor = 'test_user';\"",
        "controlled_failover_test",
    ),
    Line("psql … -f load_test.sql", f"{ON_PRIMARY} -f load_test.sql", "INSERT 0 100"),
    Line(
        "psql … DELETE FROM appointments …",
        f"{ON_PRIMARY} -c \"DELETE FROM appointments WHERE chief_complaint = 'Load test appointment';\"",
        "DELETE 100",
    ),
    Line(
        "docker compose exec pgaf-monitor psql -U postgres -d pg_auto_failover -c 'SELECT … FROM pgautofailover.node;'",
        "outlast psql --node pgaf-monitor --superuser --database pg_auto_failover -- "
        "-c 'SELECT nodeid, nodename, reportedstate, health FROM pgautofailover.node;'",
        r"\(3 rows\)",
    ),
    Line("docker compose logs pgaf-monitor", "outlast logs pgaf-monitor", "."),
    Line("docker compose down -v", "outlast down", "left behind: nothing"),
)


@needs("pg_autoctl")
@pytest.mark.slow
def test_pg_auto_failover_can_be_operated_as_with_compose(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".env").write_text(ENV)
    (tmp_path / "load_test.sql").write_text(LOAD)
    monkeypatch.chdir(tmp_path)
    with brought_up("pg_auto_failover", "--env-file", ".env"):
        play(CLINIC_BEFORE)
        until(lambda: shell(PRIMARY).strip() not in ("", "postgres-primary"), "another primary", 60)
        play(CLINIC_AFTER)


STANDBY = """outlast list --json | jq -r '[.nodes[] | select(.role == "standby")][0].name'"""

PATRONI = (
    Line(
        "docker ps | grep patroni-node",
        "outlast ps | grep patroni-node",
        "(?s)patroni-node-1.*patroni-node-3",
    ),
    Line("docker ps | grep etcd-node", "outlast ps | grep etcd-node", "(?s)etcd-node-1.*etcd-node-3"),
    Line(
        'psql -U postgres -d postgres -c "CREATE TABLE IF NOT EXISTS ha_test_transactions …"',
        'outlast psql --superuser --database postgres -- -c "CREATE TABLE IF NOT EXISTS ha_test_transactions'
        ' (id SERIAL PRIMARY KEY, transaction_id VARCHAR(100) UNIQUE, data TEXT, created_at TIMESTAMP DEFAULT NOW());"',
        "CREATE TABLE",
    ),
    Line(
        'for port in 5432 5433 5434; do psql -h localhost -p $port -U postgres -c "SELECT 1"; done',
        'for node in 1 2 3; do outlast psql --superuser --node patroni-node-$node -- -tAc "SELECT 1"; done',
        r"^1\n1\n1$",
    ),
    Line(
        'psql -U postgres -c "SELECT * FROM pg_stat_replication;"',
        'outlast psql --superuser -- -c "SELECT * FROM pg_stat_replication;"',
        r"\(2 rows\)",
    ),
    Line(
        "curl http://localhost:2379/health",
        "outlast status --json | jq -c '.nodes[] | select(.role == \"dcs\") | .healthy'",
        r"^true\ntrue\ntrue$",
    ),
    Line("docker restart patroni-node-1 …", "outlast restart", "restarted patroni-node"),
    Line("patronictl list", "outlast list", "patroni-node-1"),
    Line("patronictl pause", "outlast pause && outlast status", "automatic failover is paused"),
    Line(
        "patronictl resume",
        "outlast resume && outlast status --json | jq .paused",
        "^.*automatic failover resumed.*\nfalse",
    ),
    Line(
        "patronictl edit-config -p work_mem=9MB",
        "outlast edit-config -p work_mem=9MB",
        "no restart was needed",
    ),
    Line("patronictl reinit …", f"outlast reinit $({STANDBY})", "it is streaming again"),
    Line(
        "./scripts/patroni/chaos-test.sh health",
        "outlast chaos health --duration 5 --lab patroni-3dcs --log logs",
        "PASS",
    ),
)


@pytest.mark.slow
def test_patroni_can_be_operated_as_with_patronictl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with brought_up("patroni-3dcs"):
        play(PATRONI)
        assert list((tmp_path / "logs").glob("chaos_test_*.log"))


def test_logs_are_followed_until_ctrl_c_and_a_stopped_primary_is_replaced_and_starts_again() -> None:
    """logging_collector is on, as on most real servers, so PostgreSQL chooses its own log files."""
    with brought_up("patroni", "--set", "postgresql.parameters.logging_collector=on"):
        logs = {one["log"]: one for one in outlast("logs", "pg-node-2", "--json").json["logs"]}
        assert "/data/" in logs["postgresql"]["path"]
        assert any("streaming" in line for line in logs["postgresql"]["lines"])
        command = [
            sys.executable,
            "-m",
            "outlast._internal.frontends.cli.main",
            "logs",
            "-f",
            "-n",
            "1",
            "pg-node-2",
        ]
        following = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert following.stdout is not None and following.stderr is not None
        assert any(
            "postgresql" in line for line in following.stderr
        )  # the last lines of both have been shown
        assert outlast("stop", "pg-node-1").code == 0
        assert any(line.startswith("pg-node-2 patroni | ") for line in following.stdout)
        following.send_signal(signal.SIGINT)
        assert following.wait(scaled(20)) == 0
        following.stdout.close()
        following.stderr.close()
        until(
            lambda: outlast("status", "--json").json["primary"] not in (None, "pg-node-1"),
            "another primary",
            60,
        )
        assert "pg-node-1" not in [
            one["name"] for one in outlast("ps", "--json").json["nodes"] if one["healthy"]
        ]
        assert outlast("start", "pg-node-1").code == 0
        status = outlast("status", "--json").json
        assert {one["name"]: one["role"] for one in status["nodes"]}["pg-node-1"] == "standby"
        assert outlast("heal", "--json").json["healed"] == []  # nothing of the stop is left to be healed
        refused = outlast("start", "pg-node-9")
        assert (refused.code, "unknown node pg-node-9" in refused.err) == (64, True)


MANAGER = (
    Line(
        "./pgbalancer_cluster.py -v --init --config pgbalancer_cluster_simple.json",
        f"pgbalancer-cluster -v --init --config {EXAMPLES / 'pgbalancer_cluster_simple.json'}"
        " | sed -n \"s/^connect: \\(.*\\)/\\1 -wc 'SHOW pool_nodes'/p\" | sh",
        "(?s)primary.*standby",
    ),
    Line("./pgbalancer_cluster.py --status", "pgbalancer-cluster --status", "(?s)primary1.*replica2"),
    Line(
        "psql -h localhost -p 15432 -U postgres -d testdb",
        "PGPASSFILE=$(outlast credentials --json | jq -r .passfile) psql -h localhost -p 15432 -U postgres -d testdb"
        " -tAc 'SELECT username FROM users ORDER BY id'",
        r"^alice\nbob\ncharlie$",
    ),
    Line("./pgbalancer_cluster.py --add-replica", "pgbalancer-cluster --add-replica", "replica3 streams"),
    Line(
        "./pgbalancer_cluster.py --remove-replica",
        "pgbalancer-cluster --remove-replica replica3",
        "Removed: replica3",
    ),
    Line("pcp_node_info", "outlast status --json | jq -r '.balancers[].healthy'", "^true$"),
    Line("./pgbalancer_cluster.py --destroy", "pgbalancer-cluster --destroy", "(?i)remov"),
)


@pytest.mark.slow
@needs(*TOOLS)
def test_the_cluster_managers_session_works_with_outlasts_commands() -> None:
    try:
        play(MANAGER)
    finally:
        assert outlast("down", "--all", "--json").json["residue"] == []


RAFT = (
    Line(
        "curl http://localhost:9090/metrics | grep raft_",
        "outlast exec $(outlast status --json | jq -r '.primary') -- "
        "curl -s http://$(outlast status --json | jq -r '.nodes[0].address'):8092/metrics | grep raft_",
        "raft_leader_elections_total",
    ),
    Line(
        "python test_raft_failure_scenarios.py",
        "outlast drill raft-leader-kill --lab raftlog --set duration=8s",
        "PASS",
    ),
)


@pytest.mark.slow
def test_raftlog_serves_metrics_and_survives_a_killed_leader() -> None:
    with brought_up("raftlog"):
        play(RAFT)
