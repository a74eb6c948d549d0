"""The tour's marker writes, in a table beside the workload's."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import AsyncIterator
from typing import Any, Final

import psycopg

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import Connection, fetch_within, within

_TIMEOUT_S: Final = 5.0
_PAUSE_S_MAX: Final = 120
"""The server ends a pause after this long, even if Outlast hangs."""
# The clients' role may have a search_path of its own.
_WORKLOADS_SCHEMA: Final = """
SELECT relnamespace::regnamespace::text FROM pg_class WHERE relname = 'outlast_append'
ORDER BY pg_table_is_visible(oid) DESC LIMIT 1
"""
_IS_DELAYED: Final = "SELECT pg_is_in_recovery() AND current_setting('recovery_min_apply_delay', true) <> '0'"


class TableMarkers:
    """Implements ``Markers`` for the workload ``append``."""

    def __init__(self, servers: HasServers, spec: ClusterSpec) -> None:
        self._servers, self._spec = servers, spec
        self._schema = ""
        self._positions: dict[int, str] = {}

    async def write(self, primary: str) -> int:
        marker = secrets.randbits(62)
        async with self._session(primary) as connection:
            await _execute(connection, "SET synchronous_commit = local")
            await self._create_table(connection)
            insert = f"INSERT INTO {self._schema}.outlast_markers VALUES ({marker})"
            self._positions[marker] = await _value(
                connection, f"{insert} RETURNING pg_current_wal_insert_lsn()::text"
            )
        return marker

    async def is_on(self, node: str, marker: int) -> bool:
        async with self._session(node) as connection:
            query = f"SELECT EXISTS (SELECT FROM {self._schema}.outlast_markers WHERE id = {marker})"
            if await _value(connection, _IS_DELAYED):
                query = f"SELECT pg_last_wal_receive_lsn() >= '{self._positions[marker]}'"
            return bool(await _value(connection, query))

    @contextlib.asynccontextmanager
    async def clients_paused(self, primary: str) -> AsyncIterator[None]:
        async with self._session(primary) as connection:
            await self._create_table(connection)
            await _execute(connection, f"SET idle_in_transaction_session_timeout = '{_PAUSE_S_MAX}s'")
            await _execute(connection, f"BEGIN; LOCK {self._schema}.outlast_append IN SHARE MODE")
            yield

    async def disconnect_lagging(self, primary: str, marker: int, *, only_synchronous: bool = True) -> None:
        lagging = f"flush_lsn < '{self._positions[marker]}'"
        if only_synchronous:
            lagging += " AND sync_state = 'sync'"
        async with self._session(primary, "postgres") as connection:
            await _execute(
                connection, f"SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE {lagging}"
            )

    async def _create_table(self, connection: Connection) -> None:
        if not self._schema:
            schema = await _value(connection, _WORKLOADS_SCHEMA)
            await _execute(connection, self._table_sql(schema))
            self._schema = schema

    def _table_sql(self, schema: str) -> str:
        return f"CREATE TABLE IF NOT EXISTS {schema}.outlast_markers (id bigint)"

    @contextlib.asynccontextmanager
    async def _session(self, node: str, user: str = "") -> AsyncIterator[Connection]:
        try:
            connection = await self._servers.connect(
                node, database=self._spec.database, user=user or self._spec.user, timeout_s=scaled(_TIMEOUT_S)
            )
            try:
                yield connection
            finally:
                await connection.close()
        except (psycopg.Error, OSError, HostError) as error:
            raise ClusterError(f"{node}: {one_line(error)}") from error


async def _execute(connection: Connection, statement: str) -> None:
    await within(connection, connection.execute(statement.encode()), scaled(_TIMEOUT_S))


async def _value(connection: Connection, query: str) -> Any:
    rows = await fetch_within(connection, query, scaled(_TIMEOUT_S))
    if not rows:
        raise ClusterError("the workload's table is missing")
    return rows[0][0]
