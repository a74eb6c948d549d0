"""The Grafana dashboard for Pgpool-II, which shows each backend's status and the queries sent to it."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    REPLAY_LAG,
    ROLE,
    SUMMARY,
    Dashboard,
    DashboardRow,
    PanelState,
    one,
    state_labels,
    timeline,
)

BOARD: Final = Dashboard(
    "pgpool",
    "outlast-pgpool",
    "Pgpool-II",
    "Backend status and load balancing in Pgpool-II.",
    "pgpool",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow(
            "Backends",
            (
                timeline(
                    "Backend status",
                    "Whether Pgpool-II routes queries to each backend.",
                    "outlast_manager_up",
                ),
                state_labels(
                    "Reported state",
                    "The status and role of each backend, as reported by Pgpool-II.",
                    "outlast_manager_state",
                    {
                        "(up|waiting) (primary|main)": PanelState(0, "primary", "blue"),
                        "(up|waiting) .*": PanelState(1, "standby", "green"),
                        "down .*": PanelState(2, "down", "red"),
                        "quarantine .*": PanelState(3, "quarantine", "red"),
                        ".*": PanelState(4, "unknown", "red"),
                    },
                ),
                one(
                    "Queries sent",
                    "SELECT queries per second sent to each backend.",
                    "rate(outlast_balancer_selects_total[10s])",
                    unit="ops",
                ),
                ROLE,
            ),
        ),
        DashboardRow(
            "Servers",
            (
                REPLAY_LAG,
                one("Connections", "Open client connections on each node.", "outlast_node_connections"),
            ),
        ),
    ),
    rank=50,
)
