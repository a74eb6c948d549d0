# Goal: a switchover with quorum commit leaves the cluster with a primary, even if the standbys cannot reach each other.
# Method: the two standbys are partitioned from each other, and a switchover is requested without a candidate. The
# primary can reach both standbys, so it steps down. Each standby needs the other's vote, so the cluster has no primary
# until the partition heals.
# Expected verdict: fail (outage, fault_effects or leader_changes). It passes with --set sync=on.
title: Switch over while the standbys cannot reach each other (quorum commit)
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 3s, fault: net_partition, on: pg-node-2, heal: 30s, params: {kind: two-way, peers: pg-node-3}}
  - {at: 5s, action: switchover, on: primary}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15, leader_changes: 1}
