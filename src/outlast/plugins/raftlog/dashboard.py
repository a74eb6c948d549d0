"""A Raft-replicated log."""

from __future__ import annotations

from typing import Final

from outlast.plugins.monitoring.grafana.model import Dashboard, DashboardRow, one

BOARD: Final = Dashboard(
    "raft",
    "outlast-raft",
    "Raft",
    "Health, replication lag, elections, commits, snapshots and requests of a raftlog cluster.",
    "raftlog",
    (
        DashboardRow(
            "Health",
            (
                one(
                    "Members up",
                    "1 if the member is responding.",
                    "outlast_dcs_member_up",
                    "{{member}}",
                    kind="state-timeline",
                ),
                one(
                    "Leader",
                    "1 if the member is the leader.",
                    "raft_is_leader",
                    "node {{node_id}}",
                    kind="state-timeline",
                ),
                one(
                    "Peers connected",
                    "1 if the node is connected to the peer.",
                    "raft_peer_connected",
                    "{{node_id}} to {{peer}}",
                ),
                one(
                    "Quorum",
                    "1 if the cluster has a quorum and can serve reads.",
                    "outlast_dcs_quorum",
                    "quorum",
                ),
            ),
        ),
        DashboardRow(
            "Elections",
            (
                one("Term", "The current Raft term of each node.", "raft_current_term", "node {{node_id}}"),
                one(
                    "Elections won",
                    "Number of elections that each node has won.",
                    "raft_leader_elections_total",
                    "node {{node_id}}",
                ),
                one(
                    "Vote requests",
                    "A second.",
                    "rate(raft_vote_requests_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
                one(
                    "Heartbeats",
                    "Number sent per second.",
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
                    "Unapplied entries",
                    "Entries that are committed but not yet applied.",
                    "raft_commit_index - raft_applied_index",
                    "node {{node_id}}",
                ),
                one(
                    "Follower lag",
                    "Number of entries that each follower is behind the leader.",
                    "raft_peer_lag_entries",
                    "peer {{peer}}",
                ),
                one(
                    "Batch write latency",
                    "Median and 99th percentile.",
                    "histogram_quantile(0.99, sum by (le, node_id) (rate(raft_append_seconds_bucket[10s])))",
                    "node {{node_id}} p99",
                    "s",
                ),
                one(
                    "Appends sent",
                    "A second.",
                    "rate(raft_append_entries_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
            ),
        ),
        DashboardRow(
            "Snapshots and log",
            (
                one(
                    "Snapshots taken",
                    "Number of snapshots that each node has taken.",
                    "raft_snapshots_total",
                    "node {{node_id}}",
                ),
                one(
                    "Snapshots sent and fetched",
                    "Number of snapshots that each node has transferred.",
                    "raft_snapshots_sent_total + raft_snapshots_received_total",
                    "node {{node_id}}",
                ),
                one(
                    "Entries in the log",
                    "Entries retained since the log was last truncated after a snapshot.",
                    "raft_log_entries",
                    "node {{node_id}}",
                ),
                one("Log size on disk", "Bytes.", "raft_wal_bytes", "node {{node_id}}", "bytes"),
            ),
        ),
        DashboardRow(
            "Requests",
            (
                one(
                    "Records produced",
                    "A second.",
                    "rate(raftlog_produced_records_total[10s])",
                    "node {{node_id}}",
                    "ops",
                ),
                one("Fetches", "A second.", "rate(raftlog_fetches_total[10s])", "node {{node_id}}", "ops"),
            ),
        ),
    ),
    rank=60,
)
