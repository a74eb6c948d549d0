"""A client of the monitor's database, which reads the nodes' states and requests changes.

It calls the same SQL functions as pg_autoctl, and uses the same role.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import psycopg

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.postgres.servers import views
from outlast._internal.systems.pg_auto_failover import settings
from outlast._internal.systems.pg_auto_failover.section import MONITOR_DATABASE

_STATE: Final = """
SELECT nodename, nodeid, reportedstate::text, goalstate::text, health, reportedtli, reportedlsn::text,
       candidatepriority, replicationquorum, extract(epoch FROM now() - reporttime)::float8
FROM pgautofailover.node WHERE goalstate <> 'dropped' ORDER BY nodeid
"""

OUT: Final = frozenset(("maintenance", "prepare_maintenance", "wait_maintenance"))
"""The states of a node that is in maintenance or is entering it."""

WRITES: Final = frozenset(("single", "primary", "wait_primary", "join_primary", "apply_settings"))
"""The states in which a node accepts writes."""


@dataclass(frozen=True, slots=True)
class MonitorRow:
    """The monitor's record of one node.

    Attributes:
        state: The state that the node last reported.
        assigned: The goal state that the monitor has assigned to the node.
        health: 1 if the node's server responds, 0 if it does not, and -1 if it has not been checked yet.
        votes: Whether the node is in the replication quorum.
        silent_s: The time since the node's last report.
    """

    name: str
    node_id: int
    state: str
    assigned: str
    health: int
    timeline: int
    lsn: str
    priority: int
    votes: bool
    silent_s: float

    @property
    def is_settled(self) -> bool:
        """Whether the node has reached its assigned state."""
        return self.state == self.assigned


class Monitor:
    """A client of a lab's monitor. It connects through the monitor's published port."""

    def __init__(self, lab: Lab, spec: ClusterSpec, credentials: Credentials) -> None:
        self._lab = lab
        self._credentials = credentials
        self.name = settings.monitor(spec).name

    async def rows(self, timeout_s: float = 2.0) -> tuple[MonitorRow, ...]:
        """Return the record of every node. Raises OSError or psycopg.Error if the monitor is unreachable."""
        connection = await self._connect(timeout_s)
        async with connection:
            cursor = await connection.execute(_STATE)
            return tuple(MonitorRow(*row) for row in await cursor.fetchall())

    async def ask(self, function: str, *arguments: str | int | bool, timeout_s: float = 10.0) -> None:
        """Call a ``pgautofailover`` function. Raises ClusterError if the call fails or the monitor is unreachable."""
        places = ", ".join(["%s"] * len(arguments))
        try:
            connection = await self._connect(timeout_s)
            async with connection:
                await connection.execute(f"SELECT pgautofailover.{function}({places})".encode(), arguments)
        except (psycopg.Error, OSError, TimeoutError) as error:
            said = " ".join(str(error).split())
            raise ClusterError(f"{function} failed on the monitor {self.name}: {said}") from error

    async def _connect(self, timeout_s: float) -> views.Connection:
        port = self._lab.published.get(self.name)
        if port is None or not self._lab.hosts[self.name].is_on:
            raise ConnectionError(f"{self.name} is powered off")
        return await views.connect(
            port.port,
            database=MONITOR_DATABASE,
            user=settings.MONITOR_USER,
            password=self._credentials.password(settings.MONITOR_USER),
            timeout_s=timeout_s,
        )
