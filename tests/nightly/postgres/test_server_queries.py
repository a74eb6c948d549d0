"""The queries that compare tables and read parameters, on a real server."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import psycopg
import pytest
from plain_servers import plain_servers

from outlast._internal.postgres.clients.sql_final_read import text_content_sql
from outlast._internal.postgres.servers import contents, parameters
from outlast._internal.postgres.servers.views import settings_of


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with plain_servers(tmp_path_factory.mktemp("servers")) as running:
        yield running


async def connect(servers):
    return await psycopg.AsyncConnection.connect(servers.dsn("db1", user="postgres"), autocommit=True)


async def test_a_column_named_t_does_not_hide_the_other_columns_from_the_hash(servers):
    servers.sql("CREATE TABLE a AS SELECT 1 AS t, 1 AS n", "CREATE TABLE b AS SELECT 1 AS t, 2 AS n")
    servers.sql("CREATE TABLE copy_of_a AS TABLE a")
    tables = [psycopg.sql.Identifier(name) for name in ("a", "b", "copy_of_a")]
    async with await connect(servers) as connection:
        original, different, same = await contents._hashes(connection, tables)
    assert same == original != different
    assert servers.sql(text_content_sql("a")) != servers.sql(text_content_sql("b"))


async def test_a_parameter_with_a_mixed_case_name_is_found_in_lower_case(servers):
    names = {"timezone", "datestyle"}
    view = AsyncMock(return_value=SimpleNamespace(primary="db1"))
    cluster = SimpleNamespace(view=view, connect=lambda _node: connect(servers))
    assert await parameters._contexts(cluster, list(names)) == dict.fromkeys(names, "user")
    async with await connect(servers) as connection:
        assert (await settings_of(connection, [*names, "IntervalStyle"])).keys() == {*names, "IntervalStyle"}


async def test_a_time_zone_is_in_effect_whatever_its_case(servers):
    ((zone,),) = servers.sql("SHOW timezone")
    cluster = SimpleNamespace(
        spec=SimpleNamespace(nodes=[SimpleNamespace(name="db1")]),
        view=AsyncMock(return_value=Mock()),
        connect=lambda _node: connect(servers),
    )
    assert await parameters._late(cluster, {"timezone": zone.swapcase()}) == []
    assert await parameters._late(cluster, {"timezone": "Antarctica/Troll"}) == ["db1"]
