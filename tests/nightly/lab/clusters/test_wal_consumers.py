"""Real archivers, backups and logical consumers are not taken for standbys."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import psycopg
import pytest
from plain_servers import PlainServers, plain_servers
from waiting import until

from outlast._internal.postgres.servers.foreign_cluster import inspect_cluster
from outlast._internal.postgres.servers.views import standby_views


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    """With an archiver under its usual name, one named like a standby, and a logical consumer."""
    folder = tmp_path_factory.mktemp("consumers")
    with plain_servers(folder) as servers, contextlib.ExitStack() as stack:
        servers.sql(
            "CREATE ROLE nobody LOGIN", "SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')"
        )
        servers.sql("CREATE PUBLICATION none")
        for name in ("pg_receivewal", "db3"):
            (folder / name).mkdir()
            stack.enter_context(servers.client("pg_receivewal", name, "--synchronous", "-D", folder / name))
        options = ("-o", "proto_version=1", "-o", "publication_names=none", "-f", folder / "changes")
        stack.enter_context(servers.client("pg_recvlogical", "db4", "--start", "-S", "cdc", *options))
        yield servers


async def test_only_the_standby_is_a_node_and_has_a_lag(servers: PlainServers) -> None:
    found = await inspect_cluster(servers.dsn("db1"))
    assert [node.name for node in found.nodes[1:]] == [loss.to for loss in found.failovers] == ["db2"]
    remarks = "\n".join(found.remarks)
    assert "db3 is a WAL archiver" in remarks and "db4 is a logical consumer" in remarks
    async with await psycopg.AsyncConnection.connect(servers.dsn("db1"), autocommit=True) as connection:
        assert [standby.name for standby in await standby_views(connection)] == ["db2"]


async def test_standbys_are_still_identified_without_pg_monitor(servers: PlainServers) -> None:
    found = await inspect_cluster(servers.dsn("db1", user="nobody"))
    assert {node.name for node in found.nodes[1:]} == {"db2", "db3"}
    assert found.failover.to is None


@pytest.mark.parametrize(
    ("names", "safe"), [("db3", False), ("ANY 1 (db2, db3)", False), ("ANY 2 (db2, db3)", True)]
)
async def test_an_archivers_confirmation_does_not_make_a_failover_safe(
    servers: PlainServers, names: str, safe: bool
) -> None:
    servers.wait_for(names)
    waited_for = "SELECT 1 FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"
    until(lambda: len(servers.sql(waited_for)) == names.count("db"), "the senders to reload")
    found = await inspect_cluster(servers.dsn("db1"))
    assert (found.failover.to, found.failover.acked_safe) == ("db2", safe)
    assert not any("writes are blocked" in remark for remark in found.remarks)


async def test_with_a_synchronous_archiver_alone_there_is_nowhere_to_fail_over(servers: PlainServers) -> None:
    servers.wait_for("db3")
    servers.stop("db2")
    try:
        until(lambda: len(servers.sql("SELECT 1 FROM pg_stat_replication")) == 3, "db2 to be gone")
        found = await inspect_cluster(servers.dsn("db1"))
    finally:
        servers.start("db2")
    assert (len(found.nodes), found.failover.to, found.failover.acked_safe) == (1, None, False)
    assert "no standby is connected" in found.failover.why
