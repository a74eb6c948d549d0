# Goal: the old primary rejoins after a failover, even though it has removed the WAL that pg_rewind needs.
# Method: the primary is partitioned. Before it demotes itself, it fills four WAL segments and runs a checkpoint.
# pg_rewind cannot read back to the last common checkpoint, so Patroni is configured to clone the node instead. The
# connection reset terminates the WAL senders, which would otherwise hold their slots and block the checkpoint.
# Expected verdict: pass.
# Source: Patroni documentation, remove_data_directory_on_rewind_failure.
title: Rejoin an old primary after pg_rewind fails
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {wal_keep_size: 16MB, max_slot_wal_keep_size: 16MB}}
  patroni: {retry_timeout: 9, postgresql: {remove_data_directory_on_rewind_failure: true}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-1, heal: after_failover}
  - {at: 3s, fault: net_reset, on: pg-node-1, heal: 1s, params: {peers: nodes}}
  - {at: 4s, fault: wal_burst, on: pg-node-1, heal: 1s}
duration: 40s
recovery: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 32}
