# Goal: a standby catches up after missing more WAL than wal_keep_size retains.
# Method: while the standby is shut down, the primary fills four WAL segments and runs a checkpoint. Only the standby's
# replication slot retains those segments.
# Expected verdict: pass.
# Source: PostgreSQL manual, max_slot_wal_keep_size.
title: Write a burst of WAL while a standby is down
cluster:
  preset: patroni
  profile: fast
  nodes: 2
  sync: off
  postgresql: {parameters: {wal_keep_size: 16MB, max_slot_wal_keep_size: 1GB}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: stop_all_start_all, on: one-standby, heal: end, params: {dcs: false}}
  - {at: 5s, fault: wal_burst, on: primary}
duration: 12s
recovery: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
