"""Backups from the command line: taken on a running cluster, restored to a point in time, or refused."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

import pytest
from program import USERS, Done, outlast, outlast_in_process
from skips import needs

pytestmark = needs("pgbackrest")

BACKUP = ("--set", "backup=on")
QUICK = ("--set", "duration=16s", "--set", "workload.append.rate=200/s", "--seed", "3", "--json")


def refused(done: Done, code: int, words: str) -> None:
    assert (done.code, done.out) == (code, ""), (done.out, done.err)
    assert words in done.err
    assert "Traceback" not in done.err


def sql(text: str, user: str, node: str | None = None) -> str:
    done = outlast("psql", *(("--node", node) if node else ()), "--", "-qAtc", text, user=user)
    assert done.code == 0, done.err
    return done.out.strip()


def archive_is(user: str) -> Any:
    """Return the doctor's result for the archive."""
    checks = outlast("doctor", "--lab", "kept", "--json", user=user).json["checks"]
    return next(one["state"] for one in checks if one["check"] == "archive")


@contextmanager
def lab(user: str) -> Iterator[None]:
    """Keep a lab with an archive up for the length of a with block."""
    up = outlast("up", "streaming", "--set", "nodes=2", *BACKUP, "--name", "kept", "--json", user=user)
    assert up.code == 0, up.err
    try:
        yield
    finally:
        assert outlast("down", "--json", user=user).json["residue"] == []


@pytest.mark.slow
def test_accidentally_deleted_rows_are_restored_and_a_gap_in_the_archive_is_an_error() -> None:
    user = "ordinary"
    with lab(user):
        sql("create table kept as select generate_series(1, 100) as n", user)
        made = outlast("backup", "--json", user=user)
        assert made.code == 0, made.err
        sql("insert into kept select generate_series(101, 150)", user)
        instant = datetime.now(UTC).isoformat()
        sql("delete from kept", user)
        restored = outlast("restore", "kept", "--to", instant, "--json", user=user)
        assert restored.code == 0, restored.err
        found = restored.json
        assert (found["node"], found["backup"], found["timeline"]) == ("restored-1", made.json["label"], 2)
        assert sql("select count(*) || '/' || max(n) from kept", user, "restored-1") == "150/150"
        assert sql("select count(*) from kept", user) == "0"  # the cluster is left as it was
        assert outlast("inject", "archive_lost", "--on", "primary", user=user).code == 0
        sql("insert into kept values (1)", user)
        refused(outlast("restore", "--latest", user=user), 1, "the missing WAL cannot be restored")


@pytest.mark.slow
@pytest.mark.parametrize("user", USERS)
def test_invalid_restores_are_refused_and_broken_archives_are_detected(user: str) -> None:
    with lab(user):
        refused(outlast("restore", user=user), 64, "no backup yet")
        made = outlast("backup", "--json", user=user)
        assert made.code == 0, made.err
        there = outlast("backups", "kept", "--json", user=user).json
        assert [one["label"] for one in there["backups"]] == [made.json["label"]]
        assert there["archive"]["last"] >= made.json["wal_stop"]
        refused(outlast("restore", "--to", "2020-01-01", user=user), 64, "before the end of the first backup")
        refused(outlast("restore", "--to", "2999-01-01", user=user), 64, "is in the future")
        refused(outlast("restore", "--to", "when it was well", user=user), 64, "is not a valid timestamp")
        refused(outlast("restore", "--latest", "--name", "p", user=user), 64, "specify only one of")
        refused(outlast("restore", "--name", "nowhere", user=user), 1, "a restore point with that name")
        sql("create table kept (n int)", user)
        now = datetime.now(UTC).isoformat()  # nothing is committed after it, until the restore itself commits
        assert outlast("restore", "--to", now, "--node", "again", user=user).code == 0
        refused(outlast("restore", "--node", "again", user=user), 64, "a host named again already exists")
        refused(outlast("restore", "--node", "../x", user=user), 64, "../x")
        status = outlast("status", "--json", user=user).json
        assert status["ready"]
        assert [node["name"] for node in status["nodes"]] == ["pg-node-1", "pg-node-2", "again"]
        assert status["nodes"][-1]["state"] == "restored"
        assert outlast("remove-node", "again", user=user).code == 0
        assert archive_is(user) == "ok"
        for fault in ("archive_silent", "archive_lost"):
            broken = outlast("inject", fault, "--on", "primary", "--json", user=user)
            assert broken.code == 0, broken.err + broken.out
            sql("insert into kept values (1)", user)
            refused(outlast("restore", "--latest", user=user), 1, "the missing WAL cannot be restored")
            if fault == "archive_silent":
                assert archive_is(user) == "bad"
            assert outlast("heal", user=user).code == 0
            again = outlast("backup", "--type", "incr", "--json", user=user)  # later states can be restored
            assert (again.code, again.json["type"]) == (0, "incr"), again.err
            assert archive_is(user) == "ok"
        assert outlast("restore", user=user).code == 0


def test_a_lab_without_an_archive_and_a_server_that_pgbackrest_cannot_read_are_refused() -> None:
    refused(
        outlast_in_process("up", "patroni", *BACKUP, "--set", "version=18"),
        64,
        "does not support PostgreSQL 18",
    )
    refused(outlast_in_process("up", "etcd", *BACKUP), 64, "requires PostgreSQL")
    refused(outlast_in_process("drill", "point-in-time", "--set", "backup=off"), 64, "backup=on")
    assert outlast_in_process("ls", "labs", "--json").json == {"labs": []}


@pytest.mark.slow
@pytest.mark.parametrize("system", ["patroni", "streaming", "pg_auto_failover", "pgpool"])
def test_the_drill_restores_every_acknowledged_write_on_each_system(system: str) -> None:
    ran = outlast("drill", "point-in-time", "--system", system, *QUICK, timeout_s=240)
    assert ran.code == 0, ran.err + ran.out
    assert (ran.json["verdict"], ran.json["acked_lost"]) == ("pass", 0)
    finding = next(one for one in ran.json["checks"] if one["name"] == "restorable")
    assert finding["verdict"] == "pass"
    again = outlast("check", ran.json["store"], "--json")
    assert (again.code, _restorable(again.json)["value"]) == (0, 0)


def _restorable(document: Any) -> Any:
    return next(one for one in document["checks"] if one["name"] == "restorable")
