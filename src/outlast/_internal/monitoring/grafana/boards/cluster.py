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
    WRITES,
    Dashboard,
    DashboardRow,
    PanelState,
    one,
    side_by_side,
    state_labels,
    timeline,
    without_stale_states,
)

_NODE_STATE: Final = state_labels(
    "Node state",
    "The state that the cluster manager reports.",
    "outlast_manager_state",
    {  # the states of Patroni, pg_auto_failover and Pgpool-II
        "running|primary|wait_primary|single|secondary|(up|waiting) .*": PanelState(0, "running", "green"),
        "stopped|demoted": PanelState(1, "down", "red"),
        "crashed|.* failed.*": PanelState(2, "failed", "red"),
        "not a member": PanelState(3, "not a member", "red"),
        "unknown": PanelState(4, "unknown", "red"),
        "maintenance": PanelState(5, "maintenance", "purple"),
        ".*": PanelState(6, "in transition", "orange"),
    },
)
_MANAGER_UP: Final = timeline(
    "Cluster manager health", "Whether the cluster manager on each node is healthy.", "outlast_manager_up"
)
_STREAMING: Final = timeline(
    "Streaming",
    "Whether each standby is receiving WAL.",
    "outlast_node_streaming",
    (PanelState(1, "streaming", "green"), PanelState(0, "not streaming", "red")),
)
_SLOTS: Final = timeline(
    "Replication slots",
    "Whether each slot on the primary has a consumer.",
    "max by (slot) (outlast_slot_active and on (node) outlast_node_primary == 1)",
    (PanelState(1, "active", "green"), PanelState(0, "inactive", "red")),
    "{{slot}}",
)
_RETAINED_WAL: Final = one(
    "WAL retained by slots",
    "The most WAL that a slot holds back on each node.",
    "max by (node) (outlast_slot_retained_bytes)",
    unit="bytes",
    red_from=2**30,  # as in the alert ReplicationSlotGrowing
)
_WAL_POSITION: Final = one(
    "WAL position",
    "The primary's write LSN and the standbys' replay LSN.",
    "outlast_node_lsn_bytes",
    unit="bytes",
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
            side_by_side(WRITES, ROLE, NODE_UP)
            + side_by_side(without_stale_states(_NODE_STATE), _MANAGER_UP, TIMELINE),
        ),
        DashboardRow(
            "Replication",
            side_by_side(_STREAMING, SYNC_STATE, _SLOTS)
            + side_by_side(REPLAY_LAG, REPLAY_LAG_AGE, _RETAINED_WAL, _WAL_POSITION),
        ),
        DashboardRow(
            "Consensus store",
            side_by_side(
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
            side_by_side(
                one(
                    "Write transactions",
                    "Transactions per second that wrote. Probes and other reads are left out.",
                    "rate(outlast_node_write_transactions_total[10s])",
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
