# Goal: an abandoned replication slot does not fill the primary's pg_wal.
# Method: pg_wal is on a dedicated disk with 112 MiB free, and the drill writes 192 MiB of WAL. The slot "forgotten" has
# no consumer, so max_slot_wal_keep_size must invalidate it. Requires root.
# Expected verdict: pass.
# Source: PostgreSQL manual, max_slot_wal_keep_size.
title: Check that an inactive replication slot cannot fill the WAL disk
cluster:
  preset: patroni
  profile: fast
  nodes: 2
  disks: on
  wal_disks: on
  postgresql: {parameters: {wal_keep_size: 48MB, max_slot_wal_keep_size: 48MB, min_wal_size: 32MB, max_wal_size: 32MB}}
  patroni: {slots: {forgotten: {type: physical}}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 1s, fault: disk_full, on: primary, heal: end, params: {disk: wal, left_bytes: 117440512}}
  - {at: 3s, fault: wal_burst, on: primary, params: {segments: 1, rounds: 12}}
duration: 35s
recovery: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 2}
