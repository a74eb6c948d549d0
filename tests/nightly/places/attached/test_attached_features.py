"""The features of real servers that Outlast may only read."""

import asyncio
import json
import os
import subprocess
import time
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from plain_servers import plain_servers
from waiting import until

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.facts.server import _QUERY
from outlast._internal.lab.clusters.diagnosis import CheckState
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.places.as_written.running import archiver
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.postgres.backups import archive_checks
from outlast._internal.postgres.features import archiving as archiving_feature

pytestmark = pytest.mark.lab

SEGMENT = "SELECT pg_walfile_name(pg_current_wal_insert_lsn())"
SWITCH = ("SELECT txid_current()", "SELECT pg_switch_wal()")


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with plain_servers(tmp_path_factory.mktemp("servers")) as running:
        running.sql(
            "CREATE ROLE plain LOGIN",
            "ALTER SYSTEM SET archive_mode = on",
            "ALTER SYSTEM SET archive_command = 'test -f %p'",
        )
        running.stop("db1")
        running.start("db1")
        running.wait_for("db2")
        until(lambda: running.sql("SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"), "db2")
        running.sql("SELECT pg_create_logical_replication_slot('orders', 'pgoutput')", *SWITCH)
        until(lambda: running.sql("SELECT 1 FROM pg_stat_archiver WHERE archived_count > 0"), "the archiver")
        yield running


def attached(servers, user):
    nodes = tuple({"name": name, "host": "127.0.0.1", "port": port} for name, port in servers.ports.items())
    spec = AttachedSpec(name="shop", nodes=nodes, user=user, database="postgres")
    return AttachedServers(SimpleNamespace(folder=servers.folder), spec.cluster(), spec)


def levels(states):
    return {state.kind: state.level for state in states}


def test_a_role_without_privileges_skips_what_it_cannot_see(servers):
    assert levels(asyncio.run(attached(servers, "plain").feature_states())) == {
        "archiving": 1,
        "logical-slot": 1,
    }


def test_features_are_observed_without_switching_wal(servers):
    cluster, segment = attached(servers, "app"), servers.sql(SEGMENT)
    before = asyncio.run(cluster.feature_states())
    assert levels(before) == {"synchronous": 1, "archiving": 1, "logical-slot": 1}
    assert levels(asyncio.run(cluster.recheck_features(before, now_ns()))) == levels(before)
    assert servers.sql(SEGMENT) == segment

    servers.sql("SELECT pg_drop_replication_slot('orders')", "ALTER SYSTEM SET archive_command = 'false'")
    servers.wait_for("")
    servers.sql(*SWITCH)
    until(
        lambda: servers.sql("SELECT 1 FROM pg_stat_archiver WHERE failed_count > 0"), "the archiver to fail"
    )
    assert set(levels(asyncio.run(cluster.recheck_features(before, now_ns()))).values()) == {0}
    assert levels(asyncio.run(cluster.feature_states())) == {"archiving": 0}

    servers.sql("ALTER SYSTEM SET archive_command = '/bin/true'", "SELECT pg_reload_conf()", *SWITCH)
    until(
        lambda: servers.sql("SELECT 1 FROM pg_stat_archiver WHERE last_archived_time > last_failed_time"),
        "the archiver to discard a file",
    )
    (archiving,) = asyncio.run(cluster.recheck_features(before[1:2], now_ns()))
    assert (archiving.level, archiving.detail) == (0, "archive_command stores nothing on db1")


def collect(servers, user="postgres"):
    command = [servers.programs / "psql", "-XqAt", servers.dsn("db1", user=user)]
    return subprocess.run(command, input=_QUERY, text=True, capture_output=True, timeout=60, check=False)


def collected_as_failing(servers):
    return json.loads(collect(servers).stdout)["archiver"]["is_failing"]


def diagnosis(servers, user):
    cluster = Mock(HasServers, connect=attached(servers, user).connect)
    cluster.spec = Mock(backup=False)
    return [state for state, _, _ in asyncio.run(archive_checks.archive(cluster, Mock(primary="db1")))]


def archive_with(servers, command):
    """Restart the primary with this command and no statistics, and complete a WAL file."""
    servers.sql(f"ALTER SYSTEM SET archive_command = '{command}'")
    servers.stop("db1")
    servers.start("db1")
    servers.sql(*SWITCH)


def test_a_missing_archive_program_is_noticed_although_no_failure_is_counted(servers, monkeypatch):
    monkeypatch.setattr(archiving_feature, "ARCHIVE_TIMEOUT_S", 0.2)
    removed = servers.folder / "removed"
    archive_with(servers, f"test ! -e {removed} || removed-backup-tool %p")
    until(lambda: servers.sql(archiver.STATE) == [(archiver.WORKING,)], "the archiver")
    assert not collected_as_failing(servers) and diagnosis(servers, "app") == []
    plain = attached(servers, "plain")
    (before,) = (state for state in asyncio.run(plain.feature_states()) if state.kind == "archiving")
    assert before.level == 1

    removed.touch()
    servers.sql(*SWITCH)
    until(lambda: collected_as_failing(servers), "collect to see the failure")
    assert servers.sql("SELECT failed_count FROM pg_stat_archiver") == [(0,)]
    until(lambda: diagnosis(servers, "app") == [CheckState.BAD], "doctor to see the failure")
    for user in ("app", "plain"):
        assert levels(asyncio.run(attached(servers, user).recheck_features([before], now_ns()))) == {
            "archiving": 0
        }
    assert diagnosis(servers, "plain") == [CheckState.NOTE]
    denied = collect(servers, "plain")
    assert not denied.stdout and "permission denied" in denied.stderr

    servers.sql("SELECT pg_stat_reset_shared('archiver')")
    until(lambda: servers.sql(archiver.STATE) == [(archiver.FAILING,)], "the lab to see the failure")
    with pytest.raises(ClusterError, match="grant pg_monitor"):
        asyncio.run(plain.recheck_features([replace(before, node="db2")], now_ns()))


def test_a_running_archiver_fails_only_after_a_minute_without_progress(servers):
    turn = servers.folder / "turn"
    archive_with(servers, f"until rm {turn} 2>/dev/null; do sleep 0.1; done")
    servers.sql(*SWITCH)
    for age_s, is_failing in ((10, False), (70, True)):
        for path in servers.folder.glob("db1/pg_wal/archive_status/*.ready"):
            os.utime(path, (time.time() - age_s,) * 2)
        assert collected_as_failing(servers) is is_failing
    turn.touch()
    until(lambda: servers.sql(archiver.STATE) == [(archiver.WORKING,)], "one file to be archived")
    assert not collected_as_failing(servers)
