# Goal: a transaction left open on the candidate does not hold up a failover.
# Method: it blocks replay, and then the primary loses power. A standby replays all its WAL before it is promoted, so
# max_standby_streaming_delay has to end the transaction.
title: Lose the primary while a reader blocks replay on the candidate
cluster: {preset: patroni, profile: fast, postgresql: {parameters: {max_standby_streaming_delay: 10s}}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: recovery_conflict, on: sync-standby, heal: end}
  - {at: 5s, fault: host_power_off, on: primary, heal: end}
duration: 36s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
