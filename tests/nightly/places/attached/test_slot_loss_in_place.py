"""A Patroni cluster whose subscriber has no permanent slot, before and after the printed advice is followed."""

import asyncio
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest
import skips
from program import outlast
from ssh_staging import staging_lab
from strangers import AS_POSTGRES, BIN, write_json
from waiting import until

from outlast._internal.lab.hosts.base import Program

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(900),
    pytest.mark.xdist_group("slot-loss"),
    skips.needs("sshd", "ssh", "nft"),
    skips.unless("sshd needs root" if os.geteuid() else None),
]

SETTINGS = (f"version={Path(BIN).parent.name}", "postgresql.parameters.wal_level=logical", "profile=fast")
ALLOW = ["load", "faults=all", "other-writers", "rebuilds", "side-effects"]
ORDERS = "CREATE TABLE orders (item text PRIMARY KEY)"
ASSESS = ("assess", "staging", "--in-place", "--rto", "90s")


def sql(dsn, *statements):
    with psycopg.connect(dsn, autocommit=True) as connection:
        for statement in statements:
            cursor = connection.execute(statement)
        return cursor.fetchall() if cursor.description else []


@pytest.fixture(scope="module")
def subscribed(tmp_path_factory):
    """Yield the cluster, and a function that checks that a new order reaches the subscriber."""
    top = tmp_path_factory.mktemp("subscriber")
    with staging_lab(tmp_path_factory, *SETTINGS) as staging:
        servers = ",".join(f"127.0.0.1:{staging.ours.lab.published[node].port}" for node in staging.nodes)
        source = f"postgresql://postgres@{servers}/postgres?target_session_attrs=primary&connect_timeout=3"
        sql(source, ORDERS, "CREATE PUBLICATION everything FOR ALL TABLES", "CREATE DATABASE outlast")
        subprocess.run([*AS_POSTGRES, f"{BIN}/initdb", "-NA", "trust", top / "copy"], check=True)
        copy = f"host={top} user=postgres"

        def assert_arrives(item):
            sql(source, f"INSERT INTO orders VALUES ('{item}')")
            until(lambda: (item,) in sql(copy, "TABLE orders"), "the subscriber")

        with subprocess.Popen(
            [*AS_POSTGRES, f"{BIN}/postgres", "-D", top / "copy", "-k", top, "-h", ""]
        ) as server:
            try:
                until(
                    lambda: not subprocess.run([f"{BIN}/pg_isready", "-qh", top], check=False).returncode,
                    "it",
                )
                # Patroni drops an unknown slot that is not in use, as a new one briefly is.
                assert outlast("pause", "--lab", "ours").code == 0
                sql(
                    copy,
                    ORDERS,
                    f"CREATE SUBSCRIPTION warehouse CONNECTION '{source}' PUBLICATION everything",
                )
                assert_arrives("first")
                assert outlast("resume", "--lab", "ours").code == 0
                yield staging, assert_arrives
            finally:
                server.send_signal(signal.SIGINT)


def edit_config(staging, setting):
    host = staging.ours.lab.hosts[staging.nodes[0]]
    asyncio.run(host.put("change.yml", setting.encode()))
    patronictl = str(Path(sys.executable).with_name("patronictl"))
    argv = [patronictl, "-c", "patroni.yml", "edit-config", "--force", "--apply", "change.yml"]
    done = asyncio.run(host.run(Program("patronictl", argv, "log/patronictl.log"), timeout_s=60))
    assert done.code == 0, done


def test_nothing_changes_the_primary_until_the_advice_is_followed(subscribed, tmp_path):
    staging, assert_arrives = subscribed
    staging.attach(allow=ALLOW, database="outlast")
    primary = asyncio.run(staging.ours.view()).primary
    kill = {"at": 1, "fault": "process_kill", "on": primary}
    drill = write_json(
        tmp_path / "kill.json", {"workload": {"append": {}}, "timeline": [kill], "duration": 5}
    )
    for words in (
        ("switchover", "--lab", "staging"),
        ("drill", "switchover", "--lab", "staging"),
        ("drill", "primary-partition", "--lab", "staging"),
        ("drill", drill, "--lab", "staging"),
        (*ASSESS, "--yes", "--only", "tour"),
        (*ASSESS, "--yes", "--only", "primary-power-off"),
    ):
        refused = outlast(*words)
        assert refused.code == 64, refused
        assert "--allow slot-loss" in " ".join(refused.err.split())
        (setting,) = re.findall(r"(?m)^ *(slots: .*)", refused.err)

    plan = outlast(*ASSESS, "--dry-run")
    assert setting in plan.out
    assessment = outlast(*ASSESS, "--yes", "--only", "standby-power-off", "--json", timeout_s=400).json
    assert assessment["verdict"] == "fail"
    assert [tested["name"] for tested in assessment["tested"]] == ["standby-power-off"] and not assessment[
        "findings"
    ]
    (finding,) = assessment["review"]
    assert (finding["rule"], finding["severity"]) == ("slot-not-copied", "error")
    assert setting in finding["correction"]
    assert asyncio.run(staging.ours.view()).primary == primary
    assert_arrives("second")

    staging.attach(allow=[*ALLOW, "slot-loss"], database="outlast")
    assert outlast(*ASSESS, "--dry-run", "--only", "primary-power-off").code == 0

    staging.attach(allow=ALLOW, database="outlast")
    edit_config(staging, setting)
    assessment = outlast(*ASSESS, "--yes", "--only", "primary-power-off", "--json", timeout_s=400).json
    assert assessment["selected_verdict"] == "pass", assessment
    assert asyncio.run(staging.ours.view()).primary != primary
    assert_arrives("third")

    # The former primary needs a new copy, for which the switchover waits.
    assert outlast("switchover", "--lab", "staging").code == 0
    assert_arrives("fourth")
