# Goal: a forgotten replication slot does not fill the primary's pg_wal.
# Method: pg_wal has a disk of its own with 112 MiB to spare (root only), and 192 MiB of WAL are written. Nobody reads the
# slot "forgotten", so max_slot_wal_keep_size has to invalidate it.
# Source: PostgreSQL manual, max_slot_wal_keep_size.
title: Write more WAL than its disk holds, with a slot that nobody reads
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
