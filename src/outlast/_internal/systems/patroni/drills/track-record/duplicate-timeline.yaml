# Goal: a node that was briefly the primary rejoins the cluster.
# Method: one standby is partitioned, which delays the old primary's shutdown during a switchover to the other standby.
# The new primary is stopped before any node has fetched its timeline history, so the next promotion reuses the timeline
# ID. Patroni compares the IDs and skips pg_rewind, and the node never resumes streaming.
# Expected verdict: fail (replicas_equal, recovery or split_brain), or pass if it misses the race. The node must be
# reseeded.
title: Stop a newly promoted primary so that the next promotion reuses its timeline ID
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-2, heal: 12s, params: {kind: two-way, peers: nodes}}
  - {at: 10s, action: switchover, on: primary, params: {to: pg-node-3}}
  - {at: 14s, fault: process_stop, on: pg-node-3, heal: 14s, params: {process: manager}}
duration: 32s
recovery: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
