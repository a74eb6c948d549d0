"""The Grafana dashboard for raftlog."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    LEADER_FOLLOWER,
    QUORUM,
    Dashboard,
    DashboardRow,
    PanelState,
    Query,
    one,
    side_by_side,
    timeline,
)

BOARD: Final = Dashboard(
    "raft",
    "outlast-raft",
    "Raft",
    "Health, elections, replication and snapshots of a raftlog cluster.",
    "raftlog",
    (
        DashboardRow(
            "Health",
            (
                timeline(
                    "Availability",
                    "Whether each member responds to probes.",
                    "outlast_dcs_member_up",
                    legend="{{member}}",
                ),
                timeline(
                    "Leader", "The role of each node.", "raft_is_leader", LEADER_FOLLOWER, "node {{node_id}}"
                ),
                timeline(
                    "Peer connections",
                    "Whether the other nodes can send messages to each node.",
                    "min by (peer) (raft_peer_connected)",
                    (PanelState(1, "all can", "green"), PanelState(0, "some cannot", "red")),
                    "node {{peer}}",
                ),
                QUORUM,
            ),
        ),
        DashboardRow(
            "Elections",
            side_by_side(
                one("Term", "The current Raft term of each node.", "raft_current_term", "node {{node_id}}"),
                one(
                    "Elections won",
                    "Number of elections that each node has won.",
                    "raft_leader_elections_total",
                    "node {{node_id}}",
                ),
                one(
                    "Vote requests",
                    "Vote requests per second.",
                    "rate(raft_vote_requests_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
                one(
                    "Heartbeats",
                    "Heartbeats sent per second.",
                    "rate(raft_heartbeats_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
            ),
        ),
        DashboardRow(
            "Commit",
            (
                one(
                    "Commit index",
                    "Index of the highest committed entry.",
                    "raft_commit_index",
                    "node {{node_id}}",
                ),
                one(
                    "Commits",
                    "Entries committed per second.",
                    "rate(raft_commit_index[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
                one(
                    "Apply lag",
                    "Entries that are committed but not yet applied.",
                    "raft_commit_index - raft_applied_index",
                    "node {{node_id}}",
                ),
                one(
                    "Follower lag",
                    "Entries that each follower has not stored yet.",
                    "max by (peer) (raft_peer_lag_entries)",
                    "node {{peer}}",
                ),
                one(
                    "Append latency",
                    "The 99th percentile of the time to write a batch.",
                    "histogram_quantile(0.99, sum by (le, node_id) (rate(raft_append_seconds_bucket[10s])))",
                    "node {{node_id}} p99",
                    "s",
                ),
                one(
                    "Appends sent",
                    "AppendEntries requests per second.",
                    "rate(raft_append_entries_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
            ),
        ),
        DashboardRow(
            "Snapshots and log",
            side_by_side(
                one(
                    "Snapshots taken",
                    "Number of snapshots that each node has taken.",
                    "raft_snapshots_total",
                    "node {{node_id}}",
                ),
                one(
                    "Snapshot transfers",
                    "Number of snapshots that each node has sent or received.",
                    "raft_snapshots_sent_total + raft_snapshots_received_total",
                    "node {{node_id}}",
                ),
                one(
                    "Entries in the log",
                    "Entries retained since the log was last truncated.",
                    "raft_log_entries",
                    "node {{node_id}}",
                ),
                one(
                    "Log size",
                    "Size of the write-ahead log on disk.",
                    "raft_wal_bytes",
                    "node {{node_id}}",
                    "bytes",
                ),
            ),
        ),
        DashboardRow(
            "Requests",
            (
                one(
                    "Records produced",
                    "Records produced per second.",
                    "rate(raftlog_produced_records_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
                one(
                    "Fetches",
                    "Fetch requests per second.",
                    "rate(raftlog_fetches_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
            ),
        ),
    ),
    rank=60,
    failovers=Query(
        "(outlast_dcs_leader == 1) and (outlast_dcs_leader offset $__interval == 0)",
        "{{member}} became leader",
    ),
)
