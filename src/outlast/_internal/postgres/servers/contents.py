"""Compares the data on the standbys with the primary's, by hashing the logged user tables at the same WAL position.

The primary's tables are locked against writes, its WAL position is read, and each standby is hashed once it has
replayed up to that position. Replication lag therefore cannot cause a difference. Writers are blocked during
the comparison, which reads every row on each server.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from psycopg import sql

from outlast._internal.base.clock import now_ns
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.base.units import parse_lsn
from outlast._internal.postgres.servers.restricted_functions import POSITIONS, allowed_rows, find_refused
from outlast._internal.postgres.servers.views import Connection, server_view

Connect = Callable[[str, str], Awaitable[Connection]]
"""A function that connects to a node, given the names of the node and the database."""

POLL_S: Final = 0.05
LOCK_TIMEOUT_MS: Final = 2000

_DATABASES: Final = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1"
_TABLES: Final = """
SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname NOT IN ('pg_catalog', 'information_schema')
ORDER BY 1, 2
"""


@dataclass(frozen=True, slots=True)
class Difference:
    """The tables of one database whose contents on a node differ from the primary's."""

    node: str
    database: str
    tables: tuple[str, ...]


async def compare(
    connect: Connect,
    primary: str,
    standbys: Sequence[str],
    timeout_s: float,
    only: tuple[str, str] | None = None,
) -> list[Difference]:
    """Return the differences between the standbys and the primary, or [] if there are none. O(rows).

    Args:
        only: A database and a schema in it. If given, nothing outside that schema is locked or read.

    Raises:
        psycopg.Error: A server does not respond, or the tables cannot be locked.
        TimeoutError: A standby does not reach the primary's WAL position in time.
    """
    if only is not None:
        return await _compare_database(connect, primary, standbys, only[0], timeout_s, only[1])
    connection = await connect(primary, "postgres")
    async with connection:
        databases = [row[0] for row in await (await connection.execute(_DATABASES)).fetchall()]
    differences = []
    for database in databases:
        differences += await _compare_database(connect, primary, standbys, database, timeout_s)
    return differences


async def _compare_database(
    connect: Connect, primary: str, standbys: Sequence[str], database: str, timeout_s: float, schema: str = ""
) -> list[Difference]:
    connection = await connect(primary, database)
    async with connection, connection.transaction():
        tables = await (await connection.execute(_TABLES)).fetchall()
        tables = [table for table in tables if schema in ("", table[0])]
        if not tables:
            return []
        names = [sql.Identifier(*row) for row in tables]
        await connection.execute(f"SET LOCAL lock_timeout = {LOCK_TIMEOUT_MS}")
        await connection.execute(sql.SQL("LOCK TABLE {} IN SHARE MODE").format(sql.SQL(", ").join(names)))
        refused = await find_refused(connection)
        ((position,),) = await allowed_rows(connection, "SELECT pg_current_wal_insert_lsn()::text")
        expected = await _hashes(connection, names)
        goal = expected if position is None or refused & POSITIONS else parse_lsn(position)
        hashes = await asyncio.gather(
            *(_standby_hashes(connect, node, database, names, goal, timeout_s) for node in standbys)
        )
    differences = []
    for node, actual in zip(standbys, hashes, strict=True):
        other = tuple(
            ".".join(name)
            for name, mine, theirs in zip(tables, expected, actual, strict=True)
            if mine != theirs
        )
        if other:
            differences.append(Difference(node, database, other))
    return differences


async def _standby_hashes(
    connect: Connect,
    node: str,
    database: str,
    names: Sequence[sql.Identifier],
    goal: int | list[str],
    timeout_s: float,
) -> list[str]:
    """Wait for a standby to catch up, and return its table hashes.

    Args:
        goal: The LSN to wait for. If the server denies access to WAL positions, pass the primary's hashes instead.
            The standby is then hashed repeatedly, until its hashes match or the timeout expires.
    """
    connection = await connect(node, database)
    async with connection:
        deadline = scaled_deadline_ns(timeout_s)
        if isinstance(goal, list):
            while (hashes := await _hashes(connection, names)) != goal:
                if now_ns() > deadline:
                    break
                await asyncio.sleep(POLL_S)
            return hashes
        while (await server_view(connection)).lsn < goal:
            if now_ns() > deadline:
                raise TimeoutError(f"{node} did not catch up with the primary within {scaled(timeout_s):g} s")
            await asyncio.sleep(POLL_S)
        return await _hashes(connection, names)


async def _hashes(connection: Connection, names: Sequence[sql.Identifier]) -> list[str]:
    """Return each table's row count and the sum of its row hashes.

    Rows are hashed as text, because every type has a text representation. A bare ``t`` would refer to a column
    of that name instead of the row.
    """
    query = "SELECT count(*) || ' ' || coalesce(sum(hashtextextended(ROW(t.*)::text, 0)), 0) FROM {} AS t"
    hashes = []
    for name in names:
        row = await (await connection.execute(sql.SQL(query).format(name))).fetchone()
        assert row is not None
        hashes.append(str(row[0]))
    return hashes
