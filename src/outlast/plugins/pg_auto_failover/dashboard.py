"""pg_auto_failover, by its monitor's own codes."""

from __future__ import annotations

from typing import Final

from outlast.plugins.monitoring.grafana.model import (
    REPLAY_LAG,
    REPLAY_LAG_AGE,
    SUMMARY,
    SYNC_STATE,
    TIMELINE,
    Dashboard,
    DashboardRow,
    one,
)

BOARD: Final = Dashboard(
    "pg-auto-failover",
    "outlast-pg-auto-failover",
    "pg_auto_failover",
    "Node health and state as reported by the monitor, and standby replication lag.",
    "pg_auto_failover",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow(
            "Health (from the monitor)",
            (
                one(
                    "Health",
                    "1 = healthy, 0 = unhealthy, -1 = unknown.",
                    "pg_auto_failover_node_state_health_code",
                    kind="state-timeline",
                ),
                one(
                    "Reported state",
                    "State code: 0 = draining, 1 = wait_standby, 2 = secondary, 3 = primary, 4 = single, and so on.",
                    "pg_auto_failover_node_state_reported_state_code",
                    kind="state-timeline",
                ),
                one(
                    "State name",
                    "The state that each node last reported to the monitor.",
                    "outlast_manager_state",
                    "{{node}} {{state}}",
                ),
                one(
                    "Keeper up",
                    "1 if the node's keeper is reporting to the monitor.",
                    "outlast_manager_up",
                    kind="state-timeline",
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
