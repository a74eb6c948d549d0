"""The Grafana dashboard for pg_auto_failover, which shows the health and the states that the monitor reports."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    REPLAY_LAG,
    REPLAY_LAG_AGE,
    SUMMARY,
    SYNC_STATE,
    TIMELINE,
    WRITES,
    Dashboard,
    DashboardRow,
    PanelState,
    StateColor,
    timeline,
    without_stale_states,
)
from outlast._internal.systems.pg_auto_failover.exporter import STATE_CODES, UNKNOWN

_COLORS: Final[dict[str, StateColor]] = {
    "primary": "blue",
    "secondary": "green",
    "wait_primary": "purple",
    "single": "purple",
    "draining": "red",
    "demote_timeout": "red",
    "demoted": "red",
}
_STATES: Final = (
    *(PanelState(code, name, _COLORS.get(name, "orange")) for name, code in STATE_CODES.items()),
    PanelState(UNKNOWN, "unknown", "red"),
)

BOARD: Final = Dashboard(
    "pg-auto-failover",
    "outlast-pg-auto-failover",
    "pg_auto_failover",
    "Node health, state and replication lag in a pg_auto_failover formation.",
    "pg_auto_failover",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow(
            "Monitor",
            (
                timeline(
                    "Health",
                    "The result of the monitor's health check for each node.",
                    "pg_auto_failover_node_state_health_code",
                    (
                        PanelState(1, "healthy", "green"),
                        PanelState(0, "unhealthy", "red"),
                        PanelState(-1, "unknown", "gray"),
                    ),
                ),
                without_stale_states(
                    timeline(
                        "Reported state",
                        "The state that each node reports to the monitor.",
                        "pg_auto_failover_node_state_reported_state_code",
                        _STATES,
                    )
                ),
                WRITES,
                timeline(
                    "Keeper health",
                    "Whether each node's keeper is reporting to the monitor.",
                    "outlast_manager_up",
                ),
            ),
        ),
        DashboardRow(
            "Replication",
            (
                REPLAY_LAG,
                REPLAY_LAG_AGE,
                TIMELINE,
                SYNC_STATE,
            ),
        ),
    ),
    rank=30,
)
