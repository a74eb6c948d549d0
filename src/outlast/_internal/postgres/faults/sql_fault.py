"""Helpers for faults inside PostgreSQL: a base class, and queries sent directly to a node."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import psycopg

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Mechanism
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.postgres.faults.servers import OnServers
from outlast._internal.postgres.faults.servers import SqlError as SqlError

TIMEOUT_S: Final = 5.0


class SqlFault(OnServers):
    """The base class of faults that are prepared, injected or verified with SQL."""

    mechanism = Mechanism.SQL
    needs_servers = True
    scope = Scope.NODES


@asynccontextmanager
async def session_on(
    cluster: Cluster, node: str, *, timeout_s: float | None = None, database: str = "postgres"
) -> AsyncIterator[psycopg.AsyncConnection[tuple[Any, ...]]]:
    """Connect to a node for the length of a block. In a lab, it logs in as the superuser. Raises SqlError."""
    assert isinstance(cluster, HasServers)
    try:
        connection = await cluster.connect(node, database=database, timeout_s=timeout_s or scaled(TIMEOUT_S))
        try:
            yield connection
        finally:
            await connection.close()
    except (psycopg.Error, OSError, TimeoutError) as error:
        raise SqlError(node, error) from error


async def rows(
    cluster: Cluster,
    node: str,
    query: str,
    values: Sequence[object] = (),
    *,
    timeout_s: float | None = None,
    database: str = "postgres",
) -> list[tuple[Any, ...]]:
    """Run a query on a node and return its rows. Raises SqlError."""
    async with session_on(cluster, node, timeout_s=timeout_s, database=database) as connection:
        cursor = await connection.execute(query.encode(), tuple(values) or None)
        return await cursor.fetchall() if cursor.description else []


async def one_row(
    cluster: Cluster, node: str, query: str, values: Sequence[object] = (), *, database: str = "postgres"
) -> tuple[Any, ...]:
    """Run a query that returns one row. Raises HostError."""
    answer = await rows(cluster, node, query, values, database=database)
    if len(answer) != 1:
        raise HostError(f"{node}: {query!r} returned {len(answer)} rows")
    return answer[0]
