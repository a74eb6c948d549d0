"""The metrics exporter's SQL connection to a PostgreSQL server, a pg_auto_failover monitor or a load balancer."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

import psycopg

from outlast._internal.monitoring.exporter.config import ExporterTarget
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S
from outlast._internal.postgres.servers.views import Connection, fetch_rows, within

T = TypeVar("T")


class SqlProbe:
    """Runs the exporter's queries on one target, and reuses the connection until a query fails.

    The keyword arguments are passed to ``psycopg.connect``.
    """

    def __init__(self, target: ExporterTarget | None, **login: Any) -> None:
        self._target = target
        self._login: dict[str, Any] = login | {"application_name": "outlast-exporter", "autocommit": True}
        self._connection: Connection | None = None

    async def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Return a query's rows. Raises psycopg.Error, or OSError, which includes a timeout."""
        return await self.ask(lambda connection: fetch_rows(connection, query))

    async def ask(self, read: Callable[[Connection], Coroutine[Any, Any, T]]) -> T:
        """Call ``read`` with the connection. Raises the same errors as ``rows``."""
        if self._target is None:
            raise ConnectionError("the cluster has no such member")
        if self._connection is None:
            async with asyncio.timeout(LOOK_TIMEOUT_S):
                self._connection = await psycopg.AsyncConnection.connect(
                    host=self._target.address, port=self._target.port, **self._login
                )
        try:
            return await within(self._connection, read(self._connection), LOOK_TIMEOUT_S)
        except (psycopg.Error, OSError):
            self._connection.pgconn.finish()
            self._connection = None
            raise
