# Goal: long-running members do not leak memory or file descriptors, and retention limits their disk usage.
# Method: each operation uses a new producer, transactional ID and consumer group on new connections. Every minute the
# leader is partitioned, a follower is paused, the leader is paused, and leadership is transferred. Groups and IDs
# expire after a minute instead of a week, and snapshots are frequent, so every bounded resource reaches its limit in
# the first half of the run.
# Set the length with --duration. Members take about 25 minutes to warm up, and a precise estimate of file descriptor
# growth takes hours.
# Expected verdict: pass.
title: Check long-running members for memory, file descriptor and disk leaks
cluster:
  preset: raftlog
  environment:
    RAFTLOG_GROUPS_OFFSETS_RETENTION_S: "60"
    RAFTLOG_TRANSACTIONS_ID_RETENTION_S: "60"
    RAFTLOG_SNAPSHOT_TIME_THRESHOLD_SECS: "10"
workload: {log-churn: {clients: 12, rate: 10/s}}
timeline:
  - {at: 10s, every: 60s, fault: net_partition, on: primary, heal: 4s, params: {kind: isolate}}
  - {at: 25s, every: 60s, fault: process_pause, on: one-standby, heal: 4s, params: {process: server}}
  - {at: 38s, every: 60s, fault: process_pause, on: primary, heal: 3s, params: {process: server}}
  - {at: 52s, every: 60s, action: switchover, on: primary}
duration: 3h
checks: {outage_s: 15s, memory_mib_per_day: 256, descriptors_per_day: 500, disk_mib_per_day: 1024}
