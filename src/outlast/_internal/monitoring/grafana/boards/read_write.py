"""The dashboard that shows how reads and writes are distributed across the nodes."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    Dashboard,
    DashboardPanel,
    DashboardRow,
    Query,
    one,
    side_by_side,
)

BOARD: Final = Dashboard(
    "read-write-load",
    "bd3226d1-9fb2-48f6-aa6d-050f98c098fe",
    "PostgreSQL HA - Read/Write Load Analysis",
    "How reads and writes are distributed across the nodes.",
    "patroni",
    (
        DashboardRow(
            "Connections and queries",
            (
                one(
                    "Connections per node",
                    "Open client connections on each node.",
                    "outlast_node_connections",
                ),
                one(
                    "Active reads",
                    "Read queries that are running on each node.",
                    'outlast_node_active_queries{kind="read"}',
                ),
                one(
                    "Active writes",
                    "Write queries that are running on each node.",
                    'outlast_node_active_queries{kind="write"}',
                ),
                one(
                    "Idle in transaction",
                    "Idle connections that have an open transaction.",
                    "outlast_node_idle_in_transaction",
                ),
            ),
        ),
        DashboardRow(
            "Activity",
            (
                one(
                    "Inserts",
                    "Rows inserted per second.",
                    "rate(outlast_node_inserts_total[10s])",
                    unit="ops",
                ),
                one(
                    "Sequential scans",
                    "Sequential scans per second on the application's tables.",
                    "rate(outlast_node_sequential_scans_total[10s])",
                    unit="ops",
                ),
                one(
                    "Updates and deletes",
                    "Rows updated or deleted per second.",
                    "rate(outlast_node_updates_total[10s]) + rate(outlast_node_deletes_total[10s])",
                    unit="ops",
                ),
                one(
                    "Write transactions",
                    "Transactions per second that wrote. Probes and other reads are left out.",
                    "rate(outlast_node_write_transactions_total[10s])",
                    unit="ops",
                ),
            ),
        ),
        DashboardRow(
            "Reads and writes",
            side_by_side(
                # Reads can outnumber writes a thousandfold, so the two cannot share an axis.
                one(
                    "Rows read",
                    "Rows read per second across all nodes.",
                    "sum(rate(outlast_node_rows_read_total[10s]))",
                    "read",
                    "ops",
                ),
                one(
                    "Rows written",
                    "Rows inserted, updated or deleted per second across all nodes.",
                    "sum(rate(outlast_node_inserts_total[10s]) + rate(outlast_node_updates_total[10s])"
                    " + rate(outlast_node_deletes_total[10s]))",
                    "written",
                    "ops",
                ),
                DashboardPanel(
                    "Rows read by role",
                    "Rows read per second on the primary and on the standbys.",
                    (
                        Query(
                            "sum(rate(outlast_node_rows_read_total[10s]) and on (node) outlast_node_primary == 1)",
                            "primary",
                        ),
                        Query(
                            "sum(rate(outlast_node_rows_read_total[10s]) and on (node) outlast_node_primary == 0)",
                            "standbys",
                        ),
                    ),
                    "ops",
                ),
            ),
        ),
    ),
    rank=20,
)
