"""Pgpool-II: what it thinks of its backends, and what it sends to each."""

from __future__ import annotations

from typing import Final

from outlast.plugins.monitoring.grafana.model import REPLAY_LAG, SUMMARY, Dashboard, DashboardRow, one

BOARD: Final = Dashboard(
    "pgpool",
    "outlast-pgpool",
    "Pgpool-II",
    "Backend status as reported by Pgpool-II, and the queries sent to each backend.",
    "pgpool",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow(
            "Backends",
            (
                one(
                    "Backend up",
                    "1 if Pgpool-II routes queries to the backend.",
                    "outlast_manager_up",
                    kind="state-timeline",
                ),
                one(
                    "Backend status",
                    "Status and role of each backend, as reported by Pgpool-II.",
                    "outlast_manager_state",
                    "{{node}} {{state}}",
                ),
                one("Queries sent", "A second.", "rate(outlast_balancer_selects_total[10s])", unit="ops"),
                one("Role", "1 if the node accepts writes.", "outlast_node_writable", kind="state-timeline"),
            ),
        ),
        DashboardRow(
            "Servers",
            (
                REPLAY_LAG,
                one("Connections", "Client connections.", "outlast_node_connections"),
            ),
        ),
    ),
    rank=50,
)
