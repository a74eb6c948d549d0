"""A suite's writes on a real server whose synchronous standby is missing."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest
from plain_servers import plain_servers

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.suites import queries
from outlast._internal.systems.patroni.suite import citus


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with plain_servers(tmp_path_factory.mktemp("servers")) as running:
        running.sql("CREATE TABLE modes (mode text)", "GRANT ALL ON modes TO app")
        running.wait_for("missing")
        yield running


async def write_commit_mode(servers, administrator="postgres"):
    def connect(node, user=administrator, **options):
        return views.connect(servers.ports[node], user=user, password="", **options)

    cluster = Mock(HasServers, connect=connect)
    cluster.spec = Mock(database="postgres", user="app")
    insert = "INSERT INTO modes VALUES (current_setting('synchronous_commit'))"
    async with asyncio.timeout(scaled(10)):
        await queries.write(Mock(cluster=cluster), "db1", (insert, ()))


@pytest.mark.parametrize("administrator", ["postgres", "app"])
async def test_a_commit_that_no_standby_confirms_times_out(servers, monkeypatch, administrator):
    monkeypatch.setattr(queries, "STATEMENT_TIMEOUT_S", 0.5)
    monkeypatch.setattr(queries, "_STANDBY_WAIT_S", 0.5, raising=False)
    with pytest.raises(ClusterError, match="cannot write to db1: no answer within"):
        await write_commit_mode(servers, administrator)


@pytest.mark.parametrize("scope", ["SYSTEM", "ROLE app"])
async def test_a_write_uses_the_applications_synchronous_commit(servers, scope):
    servers.sql("DELETE FROM modes", f"ALTER {scope} SET synchronous_commit = off", "SELECT pg_reload_conf()")
    try:
        await write_commit_mode(servers)
    finally:
        servers.sql(f"ALTER {scope} RESET synchronous_commit", "SELECT pg_reload_conf()")
    assert servers.sql("SELECT mode FROM modes") == [("off",)]


async def test_the_citus_client_uses_the_clusters_synchronous_commit(servers):
    def connect(_node, **options):
        return views.connect(servers.ports["db1"], user="postgres", password="", **options)

    cluster = Mock(HasServers, connect=connect)
    cluster.spec = Mock(database="postgres", user="app")
    servers.sql(
        "DELETE FROM modes",
        "CREATE FUNCTION create_distributed_table(text, text) RETURNS void LANGUAGE sql "
        "AS $$INSERT INTO modes VALUES (current_setting('synchronous_commit'))$$",
        "ALTER SYSTEM SET synchronous_commit = off",
    )
    script = Mock(cluster=cluster, stage=Mock(cluster=cluster), answers=AsyncMock())
    try:
        async with asyncio.timeout(scaled(10)), citus._inserting(script):
            assert servers.sql("SELECT mode FROM modes") == [("off",)]
    finally:
        servers.sql("ALTER SYSTEM RESET synchronous_commit")
