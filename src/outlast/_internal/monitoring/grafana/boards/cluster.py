"""The cluster overview dashboard."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    LEADER_FOLLOWER,
    NODE_UP,
    QUORUM,
    REPLAY_LAG,
    REPLAY_LAG_AGE,
    ROLE,
    SUMMARY,
    SYNC_STATE,
    TIMELINE,
    Dashboard,
    DashboardRow,
    PanelState,
    one,
    state_labels,
    timeline,
)

BOARD: Final = Dashboard(
    "cluster",
    "outlast-cluster",
    "PostgreSQL HA Cluster Dashboard",
    "Node roles, replication lag and failover readiness.",
    "patroni",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow(
            "Nodes",
            (
                NODE_UP,
                ROLE,
                TIMELINE,
                one(
                    "WAL position",
                    "The write LSN on the primary and the replay LSN on standbys.",
                    "outlast_node_lsn_bytes",
                    unit="bytes",
                ),
            ),
        ),
        DashboardRow(
            "Replication",
            (
                REPLAY_LAG,
                REPLAY_LAG_AGE,
                SYNC_STATE,
                timeline(
                    "Streaming",
                    "Whether each standby is receiving WAL.",
                    "outlast_node_streaming",
                    (PanelState(1, "streaming", "green"), PanelState(0, "not streaming", "red")),
                ),
                one(
                    "WAL retained by slots",
                    "WAL that cannot be removed because a replication slot needs it.",
                    "outlast_slot_retained_bytes",
                    "{{slot}} on {{node}}",
                    "bytes",
                ),
                timeline(
                    "Replication slots",
                    "Whether a consumer is connected to each slot.",
                    "outlast_slot_active",
                    (PanelState(1, "active", "green"), PanelState(0, "inactive", "gray")),
                    "{{slot}} on {{node}}",
                ),
            ),
        ),
        DashboardRow(
            "Cluster manager and consensus store",
            (
                timeline(
                    "Cluster manager health",
                    "Whether the cluster manager on each node is healthy.",
                    "outlast_manager_up",
                ),
                state_labels(
                    "Node state",
                    "The state of each node, as reported by the cluster manager.",
                    "outlast_manager_state",
                ),
                timeline(
                    "Consensus store members",
                    "Whether each member responds to probes.",
                    "outlast_dcs_member_up",
                    legend="{{member}}",
                ),
                timeline(
                    "Consensus store leader",
                    "The role of each member.",
                    "outlast_dcs_leader",
                    LEADER_FOLLOWER,
                    "{{member}}",
                ),
                one("Raft term", "The term increases with every election.", "outlast_dcs_term", "term"),
                QUORUM,
            ),
        ),
        DashboardRow(
            "Load",
            (
                one(
                    "Transactions",
                    "Commits per second on each node.",
                    "rate(outlast_node_commits_total[10s])",
                    unit="ops",
                ),
                one(
                    "Rows inserted",
                    "Rows inserted per second on the primary.",
                    "rate(outlast_writable_inserts_total[10s])",
                    "primary",
                    "ops",
                ),
                one("Connections", "Open client connections on each node.", "outlast_node_connections"),
                one(
                    "Probe latency",
                    "Duration of the exporter's last query to each server.",
                    "outlast_node_look_seconds",
                    unit="s",
                ),
            ),
        ),
    ),
    rank=10,
)
