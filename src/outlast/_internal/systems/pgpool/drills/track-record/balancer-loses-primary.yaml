# Goal: a primary that Pgpool-II cannot reach, and therefore cannot fence, accepts no writes after the failover.
# Method: only the link between Pgpool-II and the primary is blocked. One client is pinned to each server.
# Expected verdict: pass.
title: Partition Pgpool-II from a healthy primary
cluster: {preset: pgpool, profile: fast, pgpool: {primary_lease: 5}}
workload: {append: {clients: {follow: 4, pinned: on}, rate: 200/s}}
timeline:
  - {at: 3s, fault: net_partition, on: primary, heal: 22s, params: {peers: pgpool}}
duration: 28s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
