# Goal: a switchover under quorum commit leaves the cluster with a primary, even if the standbys cannot reach each other.
# Method: the two standbys are cut off from each other, and a switchover without a candidate is requested. The primary
# reaches both, so it steps down. Each standby needs the other's vote, so nobody leads until the partition ends.
# With sync=quorum this drill fails. With --set sync=on it passes.
title: Quorum commit, the standbys are cut off from each other, then a switchover is requested
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 3s, fault: net_partition, on: pg-node-2, heal: 30s, params: {kind: two-way, peers: pg-node-3}}
  - {at: 5s, action: switchover, on: primary}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15, leader_changes: 1}
