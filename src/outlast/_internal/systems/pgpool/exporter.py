"""The exporter's probe for Pgpool-II's backends. Source: Pgpool-II 4.3 manual, "SHOW POOL_BACKEND_STATS"."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Final

import psycopg

from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.probes import ManagerMetric, SystemProbes
from outlast._internal.monitoring.exporter.sql_probe import SqlProbe
from outlast._internal.monitoring.exporter.state import ManagerSample

_QUERY: Final = "SHOW POOL_BACKEND_STATS"
"""SHOW POOL_NODES would contact each backend, and so exceed the timeout while a host is off."""
_UP: Final = ("up", "waiting")
"""The statuses of an attached backend. ``waiting`` means that it has no connections yet."""


class PgpoolProbe:
    """Queries Pgpool-II as an ordinary client, over one persistent connection."""

    def __init__(self, config: ExporterConfig) -> None:
        self._config = config
        self._probe = SqlProbe(
            config.balancer,
            dbname=config.database,
            user=config.balancer_user,
            passfile=config.passfile,
            prepare_threshold=None,
        )

    async def sample(self) -> Mapping[str, ManagerSample]:
        """Return Pgpool-II's view of each node. While Pgpool-II is unreachable, every node is unknown."""
        samples: dict[str, ManagerSample] = {}
        names = {node.address: node.name for node in self._config.nodes}
        with contextlib.suppress(psycopg.Error, OSError, KeyError, ValueError, IndexError):
            for row in await self._probe.rows(_QUERY):
                # node_id, hostname, port, status, role, select_cnt, …
                samples[names[str(row[1])]] = backend_sample(str(row[3]), str(row[4]), int(row[5]))
        nobody = ManagerSample(False, "unknown", can_promote=False)
        return {node.name: samples.get(node.name, nobody) for node in self._config.nodes}


def backend_sample(status: str, role: str, selects: int) -> ManagerSample:
    """Convert one row of SHOW POOL_BACKEND_STATS to a sample."""
    return ManagerSample(
        is_up=status in _UP,
        state=f"{status} {role}",
        can_promote=status in _UP and role == "standby",
        selects=selects,
    )


_SELECTS: Final = ManagerMetric(
    "outlast_balancer_selects",
    "number of queries that the balancer has sent to the node",
    "selects",
    is_counter=True,
)
PROBES: Final = SystemProbes(PgpoolProbe, metrics=(_SELECTS,))
