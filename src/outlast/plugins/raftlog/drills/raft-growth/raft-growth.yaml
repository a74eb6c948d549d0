# Goal: members that are never restarted do not grow: not in memory, not in descriptors, and with retention not on disk.
# Method: each op is a new producer, a new transactional id and a new group, on new connections. Every minute the leader
# is cut off, a follower paused, the leader paused, and leadership handed over. Groups and ids expire after a minute
# instead of a week, and snapshots are frequent, so that all that is bounded reaches its bound in the first half.
# --duration says how long. Members warm up for about 25 minutes, and descriptors need hours for a narrow interval.
# Source: requirements of the Raft log, "Run extended soak tests (24+ hours)".
title: Clients come and go for long, through faults that restart nobody; no member grows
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
