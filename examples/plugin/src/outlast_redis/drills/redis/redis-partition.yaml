# Goal: find the writes that an isolated primary acknowledges and then loses when it rejoins as a replica.
# Method: the primary is cut off from the other nodes, but not from its clients, until Sentinel has failed over.
title: An isolated Redis primary loses acknowledged writes
cluster: {system: redis, profile: fast}
workload: {redis-list: {clients: 4, rate: 50/s}}
timeline:
  - {at: 1s, fault: net_partition, on: primary, heal: after_failover}
duration: 60s
until: recovered
checks: {acked_lost: 0, loss_window_s: 1s}
