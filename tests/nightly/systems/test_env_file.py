"""``up --env-file``: the user's passwords work, and are stored only in private files."""

from __future__ import annotations

import stat
from pathlib import Path

import psycopg
import pytest
from program import outlast
from skips import needs

from outlast._internal.lab.hosts.state import state_folder
from outlast._internal.systems.pg_auto_failover.settings import HEALTH_USER

pytestmark = pytest.mark.lab

APP, SUPER = "app:s3cret\\word-1f7", "root's-$3cret-9c2"
MAY_HOLD = {"credentials.json", "pgpass", "patroni.pgpass", "patroni.yml"}
"""Patroni reads the superuser's password from its own configuration."""


def test_env_file_passwords_are_used_and_stored_only_in_private_files(tmp_path: Path) -> None:
    env = tmp_path / "env.test"
    env.write_text(
        f"APP_USER=clinic\nAPP_PASSWORD='{APP}'\nPOSTGRES_PASSWORD=\"{SUPER}\"\n"
        "LOAD_SCHEMA=true\nLOAD_TEST_DATA=false\n"
    )
    up = outlast("up", "patroni", "--profile", "fast", "--env-file", str(env), "--json")
    assert up.code == 0, up.err
    try:
        shown = outlast("credentials", "--json").json["users"]
        assert (shown["clinic"], shown["postgres"]) == (APP, SUPER)
        assert len(shown["replicator"]) > 20  # generated
        assert outlast("psql", "-Atc", "select current_user").out == "clinic\n"
        assert outlast("psql", "-Atc", "select count(*) from patients").out == "0\n"
        assert outlast("psql", "--superuser", "-Atc", "select current_user").out == "postgres\n"
        others = [outlast(*words) for words in (("status",), ("status", "--json"), ("logs", "-n", "1000"))]
        for done in (up, *others):
            assert all(word not in done.out + done.err for word in (APP, SUPER))
        holders = [
            file
            for file in state_folder().rglob("*")
            if file.is_file() and any(word.encode() in file.read_bytes() for word in (APP, SUPER))
        ]
        assert {file.name for file in holders} <= MAY_HOLD
        assert all(stat.S_IMODE(file.stat().st_mode) == 0o600 for file in holders)
        escaped = APP.replace("\\", "\\\\").replace(":", "\\:")
        assert f":clinic:{escaped}\n" in (state_folder() / "labs/patroni/pgpass").read_text()
    finally:
        assert outlast("down", "--json").json["residue"] == []


def test_a_bad_env_file_is_refused_without_its_values(tmp_path: Path) -> None:
    env = tmp_path / "env.test"
    env.write_text("PG_HBA_CIDR=hunter2\n")
    done = outlast("up", "patroni", "--env-file", str(env))
    assert done.code == 64
    assert "PG_HBA_CIDR" in done.err and "hunter2" not in done.err
    assert outlast("ls", "labs", "--json").json == {"labs": []}


@needs("pg_autoctl")
@pytest.mark.parametrize(
    ("name", "user", "patients", "network"),
    [(".env.test", "admin", 15, "0.0.0.0"), (".env.prod", "healthcare_app", 0, "172.28.0.0")],
)
def test_the_shipped_env_files_take_effect(name, user, patients, network, tmp_path):
    assert outlast("examples", str(tmp_path / "examples")).code == 0
    up = outlast("up", "pg_auto_failover", "--env-file", str(tmp_path / "examples" / name))
    assert up.code == 0, up.err
    try:
        assert "not used" not in up.err
        assert (
            outlast("psql", "-Atc", "select current_user, count(*) from patients").out
            == f"{user}|{patients}\n"
        )
        rules = outlast("psql", "--superuser", "-Atc", "select address from pg_hba_file_rules").out
        assert network in rules.split()
        port = outlast("status", "--json").json["nodes"][0]["published_port"]
        with pytest.raises(psycopg.OperationalError, match="rejects connection"):
            psycopg.connect(host="127.0.0.1", port=port, user=HEALTH_USER, dbname="postgres")
    finally:
        assert outlast("down", "--json").json["residue"] == []


@needs("pg_autoctl")
@pytest.mark.alone
@pytest.mark.timeout(600)
def test_with_a_shipped_env_file_a_failover_takes_under_30_s(tmp_path):
    env = Path(__file__).parents[3] / "examples/.env.prod"
    up = outlast(
        "up",
        "pg_auto_failover",
        "--env-file",
        str(env),
        "--name=clinic",
        "--set=services=[]",
        "--set=ports={}",
    )
    assert up.code == 0, up.err
    settings = ["--set=checks.outage_s=30", "--set=workload.append.rate=30/s"]
    try:
        for fault in (
            "fault: net_partition, heal: 32s, params: {kind: isolate, clients: none}",
            "fault: host_power_off, heal: after_failover",
            "fault: process_stop, heal: after_failover, params: {process: manager}",
        ):
            step = f"timeline.0={{at: 2s, on: primary, {fault}}}"
            done = outlast("drill", "primary-partition", "--lab=clinic", "--set", step, *settings)
            assert done.code == 0, done.out + done.err
    finally:
        assert outlast("down", "--json").json["residue"] == []
