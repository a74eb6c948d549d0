"""What the faults on PostgreSQL servers share: their base class, their error, and access to sessions and pids."""

from __future__ import annotations

from typing import Final

import psycopg

from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Fault
from outlast._internal.drill.faults.journal import TargetError
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts

_DETACH: Final = """
SELECT set_config('application_name', %s, false), set_config(name, '0', false)
FROM pg_settings WHERE name IN ('statement_timeout', 'client_connection_check_interval')
"""


class SqlError(TargetError):
    """A server rejected a statement or did not respond. ``sqlstate`` is None if the server sent no error code."""

    def __init__(self, node: str, error: Exception) -> None:
        super().__init__(f"{node}: {str(error).strip() or type(error).__name__}")
        self.sqlstate = error.sqlstate if isinstance(error, psycopg.Error) else None
        self.is_away = self.sqlstate is None or self.sqlstate.startswith(("08", "53", "57"))


class OnServers(Fault):
    """The base class of faults that need PostgreSQL servers."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require PostgreSQL servers, because the fault is injected or verified with SQL."""
        return None if isinstance(cluster, HasServers) else f"{cluster.spec.system} has no PostgreSQL servers"


async def host_pids(cluster: Cluster, node: str, pids: list[int]) -> list[int]:
    """Translate the pids that a node's server reports to pids on the node's host."""
    return await cluster.host_pids(node, pids) if isinstance(cluster, HasSealedHosts) else pids


async def leave_running(
    cluster: Cluster, node: str, session: str, query: str, database: str = "postgres"
) -> None:
    """Start a query in a named session that outlives this process. Raises HostError."""
    assert isinstance(cluster, HasServers)
    try:
        connection = await cluster.connect(node, database=database)
        try:
            await connection.execute(_DETACH, (session,))
            # Disconnect without waiting for the result. The query keeps running, because the server notices the
            # closed connection only when it next sends to the client.
            connection.pgconn.send_query(query.encode())
            if connection.pgconn.flush():
                raise HostError(f"cannot send a statement to {node}")
        finally:
            await connection.close()
    except (psycopg.Error, OSError, TimeoutError) as error:
        raise SqlError(node, error) from error
