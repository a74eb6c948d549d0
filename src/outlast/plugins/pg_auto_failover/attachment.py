"""Finds a user's pg_auto_failover cluster through its monitor, and asks that for switchovers.

Source: pg_auto_failover's functions in the schema pgautofailover.
"""

from __future__ import annotations

import re
from typing import Final

import psycopg

from outlast.config.cluster import ClusterSpec
from outlast.errors import ClusterError
from outlast.plugins.attached.managers import (
    LOOK_TIMEOUT_S,
    URL,
    Discovered,
    ListedMember,
    ManagerAccess,
    MonitorLogin,
    SwitchoverAttachment,
    WantedLeader,
)
from outlast.plugins.attached.spec import as_name
from outlast.plugins.pg_auto_failover.monitor import WRITES, Monitor
from outlast.plugins.pg_auto_failover.section import MONITOR_DATABASE, MONITOR_DEFAULTS, PG_AUTO_FAILOVER
from outlast.plugins.pg_auto_failover.settings import FORMATION, GROUP, outage_model
from outlast.plugins.postgres.servers.sighting import servers_of
from outlast.plugins.postgres.servers.views import Connection

_PLACES: Final = b"""
SELECT nodename, nodehost, nodeport, goalstate::text FROM pgautofailover.node
WHERE goalstate <> 'dropped' ORDER BY nodeid
"""
_SETTINGS: Final = b"""
SELECT split_part(name, '.', 2), setting FROM pg_settings WHERE name LIKE 'pgautofailover.%'
"""


class MonitorAttachment(SwitchoverAttachment):
    """The monitor is found by a connection string that names its database."""

    name = "pg_auto_failover"
    process = "pg_autoctl"
    monitor = MonitorLogin(
        re.compile(r"postgres: .*pg_auto_failover monitor"), MONITOR_DATABASE, "autoctl_node"
    )

    def recognises(self, source: str) -> bool:
        """Raises ConfigError for a malformed connection string."""
        return not source.startswith(URL) and servers_of(source, "DSN")[0].get("dbname") == MONITOR_DATABASE

    async def ask(self, source: str, found: Discovered) -> None:
        """Add the nodes and the monitor's timeouts."""
        try:
            rows, pace = await OutsideMonitor(source).places()
        except (psycopg.Error, OSError) as error:
            raise ClusterError(
                f"the monitor does not answer: {' '.join(str(error).split())}",
                hint=f"its database is {MONITOR_DATABASE}",
            ) from error
        found.members = [ListedMember(*row) for row in rows]
        found.manager, found.monitor, found.name = self.name, source, found.name or "pg-auto-failover"
        spec = PG_AUTO_FAILOVER.replace(ClusterSpec(system="pg_auto_failover"), pace)
        found.outage_s = outage_model(spec).outage_s

    def missing(self, access: ManagerAccess) -> str | None:
        """It needs the monitor."""
        return None if access.monitor else "needs the connection string of its monitor"

    def manager(self, access: ManagerAccess) -> OutsideMonitor:
        """Return a client of the monitor."""
        return OutsideMonitor(access.monitor)


class OutsideMonitor(Monitor):
    """The monitor of a user's cluster. dsn: how to reach it, without a password."""

    name = "of pg_auto_failover"

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    async def leadership(self) -> WantedLeader:
        """Return which node the monitor wants to take writes."""
        try:
            rows = await self.rows(LOOK_TIMEOUT_S)
        except psycopg.Error as error:
            raise ConnectionError(f"the monitor does not answer: {' '.join(str(error).split())}") from error
        return WantedLeader(next((as_name(row.name) for row in rows if row.assigned in WRITES), None))

    async def switchover(self, leader: str, target: str | None) -> None:
        """Have it move the primary."""
        if target is None:
            await self.ask("perform_failover", FORMATION, GROUP)
        else:
            names = {as_name(row.name): row.name for row in await self.rows()}
            await self.ask("perform_promotion", FORMATION, names.get(target, target))

    async def places(self) -> tuple[list[tuple[str, str, int, bool]], dict[str, int]]:
        """Return (name, host, port, whether it is to take writes) of each node, and the monitor's own settings.

        Raises OSError or psycopg.Error when it does not answer.
        """
        async with await self._connect(LOOK_TIMEOUT_S) as connection:
            nodes = await (await connection.execute(_PLACES)).fetchall()
            settings = await (await connection.execute(_SETTINGS)).fetchall()
        return [(name, host, port, state in WRITES) for name, host, port, state in nodes], {
            name: int(value) for name, value in settings if name in MONITOR_DEFAULTS
        }

    async def _connect(self, timeout_s: float) -> Connection:
        return await psycopg.AsyncConnection.connect(
            self._dsn,
            connect_timeout=max(2, int(timeout_s)),
            application_name="outlast",
            options=f"-c statement_timeout={int(timeout_s * 1000)}",
            autocommit=True,
            prepare_threshold=None,
        )
