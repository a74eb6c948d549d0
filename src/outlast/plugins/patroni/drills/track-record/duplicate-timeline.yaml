# Goal: a node that was primary for a moment rejoins the cluster.
# Method: one standby is cut off, which holds up the old primary's shutdown during a switchover to the other. The new
# primary is stopped before any node has fetched its timeline history, so the next promotion takes the same timeline
# number. Patroni compares the numbers, sees no need for pg_rewind, and the node never streams again.
# This drill fails. The node has to be copied anew.
title: A new primary is stopped before any standby follows it, and the next one takes the same timeline number
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-2, heal: 12s, params: {kind: two-way, peers: nodes}}
  - {at: 10s, action: switchover, on: primary, params: {to: pg-node-3}}
  - {at: 14s, fault: process_stop, on: pg-node-3, heal: 14s, params: {process: manager}}
duration: 32s
recovery: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
