"""Real servers: the proof of a failover candidate, and databases in other encodings."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import psycopg
import pytest
from plain_servers import PlainServers, plain_servers
from program import outlast, outlast_in_process
from waiting import until

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.frontends import api
from outlast._internal.places.attached.attachment import read_file
from outlast._internal.places.attached.guarded import ManagedCluster
from outlast._internal.places.attached.managers import PrimaryManager, WantedLeader

FILE = Path("shop.yaml")
STREAMING = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn IS NOT NULL"


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    with plain_servers(tmp_path_factory.mktemp("servers")) as servers:
        servers.sql("CREATE ROLE plain LOGIN", "GRANT CREATE ON DATABASE postgres TO plain")
        yield servers


@pytest.fixture
def servers(running: PlainServers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PlainServers:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    until(lambda: running.sql(STREAMING), "the standby")
    running.settle()
    return running


def attach(dsn: str) -> None:
    """Attach with a fault that only creates a file."""
    done = outlast_in_process("attach", dsn, "--name", "shop")
    assert done.code == 0, done
    off, hit = Path("off").absolute(), Path("hit").absolute()
    hook = f"{{inject: [touch, {off}, {hit}], prove: [test, -e, {off}], heal: [rm, -f, {off}]}}"
    allowed = FILE.read_text().replace("allow: []", "allow: [load, faults=host_power_off]")
    FILE.write_text(f"{allowed}\nhooks: {{host_power_off: {hook}}}\n")
    done = outlast_in_process("attach", str(FILE))
    assert done.code == 0, done


@contextlib.contextmanager
def hung_receiver(servers: PlainServers) -> Iterator[None]:
    """On an idle primary, every statistic still shows a standby that streams without lag."""
    ((pid,),) = servers.sql("SELECT pid FROM pg_stat_wal_receiver", node="db2")
    os.kill(pid, signal.SIGSTOP)
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("outlast._internal.places.attached.candidates.REPLAY_S", 1.0)
            yield
    finally:
        os.kill(pid, signal.SIGCONT)


@pytest.mark.parametrize("user", ["plain", "postgres"])
def test_a_fault_requires_a_standby_that_replays(servers: PlainServers, user: str) -> None:
    attach(servers.dsn(user=user))
    with api.attached(FILE) as cluster:
        with hung_receiver(servers), pytest.raises(UnavailableError, match="did not replay"):
            cluster.inject("host_power_off", "primary").__enter__()
        assert not Path("hit").exists()
        with cluster.inject("host_power_off", "primary"):
            assert Path("hit").exists()


def test_a_disconnected_standby_is_unhealthy_without_pg_monitor(servers: PlainServers) -> None:
    attach(servers.dsn(user="plain"))
    assert outlast_in_process("status", "--json").json["ready"]
    ((before,),) = servers.sql("SELECT quote_literal(current_setting('primary_conninfo'))", node="db2")
    servers.sql("ALTER SYSTEM SET primary_conninfo = ''", "SELECT pg_reload_conf()", node="db2")
    try:
        until(lambda: not servers.sql("TABLE pg_stat_wal_receiver", node="db2"), "the receiver to stop")
        done = outlast_in_process("status")
        assert "not healthy: db2 is not streaming" in done.out
    finally:
        servers.sql(f"ALTER SYSTEM SET primary_conninfo = {before}", "SELECT pg_reload_conf()", node="db2")


def test_a_manager_is_given_only_a_proven_target(
    servers: PlainServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    attach(servers.dsn(user="plain"))
    spec = read_file(FILE)
    monkeypatch.setattr(type(spec), "require", lambda *_: None)
    primary, standby = (node.name for node in spec.nodes)
    manager = AsyncMock(PrimaryManager)
    manager.leadership.return_value = WantedLeader(primary)
    manager.switchover.side_effect = ClusterError("requested")
    cluster = ManagedCluster(Mock(folder=Path.cwd()), spec.cluster(), spec, manager)
    for target in (None, standby):
        with hung_receiver(servers), pytest.raises(ClusterError, match="did not replay"):
            asyncio.run(cluster.switchover(target))
    with pytest.raises(ClusterError, match="requested"):
        asyncio.run(cluster.switchover(None))
    manager.switchover.assert_awaited_once_with(primary, standby)


@pytest.mark.parametrize("encoding", ["SQL_ASCII", "LATIN1", "EUC_JP", "WIN1251", "EUC_TW", "UTF8"])
def test_any_encoding_and_date_style(
    servers: PlainServers, encoding: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = f"Иé日_{encoding}"
    servers.sql(
        f'CREATE ROLE "{name}" LOGIN CREATEROLE',
        f"""CREATE DATABASE "{name}" OWNER "{name}" ENCODING '{encoding}' LOCALE 'C' TEMPLATE template0""",
        f'ALTER DATABASE "{name}" SET DateStyle = German',
        f'ALTER DATABASE "{name}" SET IntervalStyle = iso_8601',
        f'ALTER DATABASE "{name}" SET synchronous_commit = on',
    )
    if encoding == "SQL_ASCII":
        with psycopg.connect(servers.dsn("db1", user="postgres"), dbname=name) as connection:
            connection.execute(b'CREATE ROLE "\xff\x98"; ALTER ROLE "\xff\x98" SET synchronous_commit = on')
    servers.settle()
    monkeypatch.setenv("PGCLIENTENCODING", "BIG5")
    monkeypatch.setenv("LC_ALL", "C")
    attach(f"{servers.dsn(user=name)} dbname={name}")
    assert outlast_in_process("status", "--json").json["ready"]
    assert asyncio.run(read_subject(["shop"])).spec.system == "streaming"
    done = outlast("load", "append", "--duration", "1s", "--rate", "20/s", "--json")
    assert (done.json["acked_lost"], done.json["replicas_equal"]) == (0, True), done
