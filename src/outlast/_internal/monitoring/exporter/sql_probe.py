"""The persistent SQL connections of probes: to a PostgreSQL server, a pg_auto_failover monitor or a load balancer."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar

import psycopg

from outlast._internal.lab.interfaces.patience import probing
from outlast._internal.monitoring.exporter.config import ExporterTarget
from outlast._internal.monitoring.exporter.probes import LOOK_TIMEOUT_S
from outlast._internal.postgres.servers.views import Connection, fetch_rows, within

T = TypeVar("T")


class KeptConnection:
    """A connection that is opened on demand, and reused until a query fails."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]]) -> None:
        self._connect = connect
        self._connection: Connection | None = None

    async def ask(self, read: Callable[[Connection], Coroutine[Any, Any, T]], timeout_s: float) -> T:
        """Call ``read`` with the connection. Raises psycopg.Error, or OSError, which includes a timeout."""
        if self._connection is None:
            async with asyncio.timeout(timeout_s):
                self._connection = await self._connect()
        try:
            return await within(self._connection, read(self._connection), timeout_s)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Close the connection without waiting, because the server may be gone."""
        if self._connection is not None:
            self._connection.pgconn.finish()
            self._connection = None


class SqlProbe(KeptConnection):
    """The exporter's connection to one target. The keyword arguments are passed to ``psycopg.connect``."""

    def __init__(self, target: ExporterTarget | None, **login: Any) -> None:
        super().__init__(self._log_in)
        self._target = target
        self._login: dict[str, Any] = login | {"application_name": "outlast-exporter", "autocommit": True}

    async def rows(self, query: str) -> list[tuple[Any, ...]]:
        """Return a query's rows. Raises the same errors as ``ask``."""
        with probing(self._target.name if self._target else "", LOOK_TIMEOUT_S) as timeout_s:
            return await self.ask(lambda connection: fetch_rows(connection, query), timeout_s)

    async def _log_in(self) -> Connection:
        if self._target is None:
            raise ConnectionError("the cluster has no such member")
        return await psycopg.AsyncConnection.connect(
            host=self._target.address, port=self._target.port, **self._login
        )
