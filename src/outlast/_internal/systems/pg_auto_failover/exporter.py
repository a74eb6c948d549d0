"""Supplies the metrics exporter with pg_auto_failover's node states, which it reads from the monitor's node table.

The states are those of pg_auto_failover's "Failover State Machine". Outlast defines their numeric codes.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Final

import psycopg

from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.exporter.probes import ManagerMetric, SystemProbes
from outlast._internal.monitoring.exporter.sql_probe import SqlProbe
from outlast._internal.monitoring.exporter.state import ManagerSample

STATE_CODES: Final[Mapping[str, int]] = {
    name: code
    for code, name in enumerate(
        (
            "draining",
            "wait_standby",
            "secondary",
            "primary",
            "single",
            "init",
            "wait_primary",
            "demote_timeout",
            "demoted",
            "catchingup",
            "prepare_promotion",
            "stop_replication",
            "maintenance",
            "join_primary",
            "apply_settings",
            "prepare_maintenance",
            "wait_maintenance",
            "report_lsn",
            "fast_forward",
            "join_secondary",
            "dropped",
        )
    )
}
"""The numeric code of each state. Any other state, or a missing one, has the code ``UNKNOWN``."""

UNKNOWN: Final = -1
SILENT_S: Final = 5.0
"""The number of seconds without a report after which a keeper counts as down. Keepers report once a second."""

_QUERY: Final = """
SELECT nodename, reportedstate::text, health, candidatepriority, extract(epoch FROM now() - reporttime)::float8
FROM pgautofailover.node WHERE goalstate <> 'dropped'
"""


class PgAutoFailoverProbe:
    """Queries the monitor over one persistent connection."""

    def __init__(self, config: ExporterConfig) -> None:
        self._config = config
        self._probe = SqlProbe(
            config.monitor, dbname=config.monitor_database, user=config.monitor_user, passfile=config.passfile
        )

    async def sample(self) -> Mapping[str, ManagerSample]:
        """Return the monitor's view of each node. While the monitor is unreachable, every node is unknown."""
        rows: dict[str, ManagerSample] = {}
        with contextlib.suppress(psycopg.Error, OSError):
            for row in await self._probe.rows(_QUERY):
                rows[str(row[0])] = manager_sample(str(row[1]), int(row[2]), int(row[3]), float(row[4] or 0))
        nobody = ManagerSample(False, "unknown", can_promote=False, state_code=UNKNOWN)
        return {node.name: rows.get(node.name, nobody) for node in self._config.nodes}


def manager_sample(state: str, health: int, priority: int, silent_s: float) -> ManagerSample:
    """Convert one row of the monitor's table to a sample.

    Args:
        health: The monitor's health code: -1 for unknown, 0 for unhealthy, 1 for healthy.
        silent_s: The time since the node's keeper last reported.
    """
    return ManagerSample(
        is_up=silent_s < SILENT_S,
        state=state,
        can_promote=state == "secondary" and health == 1 and priority > 0,
        health=health,
        state_code=STATE_CODES.get(state, UNKNOWN),
    )


_LABELS: Final = ("node", "nodename")
"""Existing dashboards use ``nodename``, which is the column in the monitor's table."""

_METRICS: Final = (
    ManagerMetric(
        "pg_auto_failover_node_state_health_code",
        "node health according to the monitor: -1 unknown, 0 unhealthy, 1 healthy",
        "health",
        labels=_LABELS,
    ),
    ManagerMetric(
        "pg_auto_failover_node_state_reported_state_code",
        "numeric code of the state that the node reported",
        "state_code",
        labels=_LABELS,
    ),
)
PROBES: Final = SystemProbes(PgAutoFailoverProbe, metrics=_METRICS)
