# Goal: an open transaction on the failover candidate does not prevent a failover.
# Method: the transaction blocks WAL replay, and then the primary is powered off. A standby must replay all its WAL
# before promotion, so max_standby_streaming_delay has to cancel the transaction.
# Expected verdict: pass.
title: Power off the primary while a query blocks WAL replay on the failover candidate
cluster: {preset: patroni, profile: fast, postgresql: {parameters: {max_standby_streaming_delay: 10s}}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: recovery_conflict, on: sync-standby, heal: end}
  - {at: 5s, fault: host_power_off, on: primary, heal: end}
duration: 36s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
