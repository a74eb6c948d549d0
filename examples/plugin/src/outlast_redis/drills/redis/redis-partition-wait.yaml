# Goal: the control of redis-partition. Nothing is lost if a write counts only once every replica has it.
# Method: the same partition, with WAIT after each write. One replica is too few: Sentinel may promote the other.
title: With WAIT, a cut-off Redis primary loses nothing
cluster: {system: redis, profile: fast}
workload: {redis-list: {clients: 4, rate: 50/s, wait_replicas: 2}}
timeline:
  - {at: 1s, fault: net_partition, on: primary, heal: after_failover}
duration: 60s
until: recovered
checks: {acked_lost: 0, loss_window_s: 1s}
