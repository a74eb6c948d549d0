# Goal: a switchover completes although the WAL archive does not answer.
# Method: archive_command hangs, and a primary that shuts down waits for its archiver. Here the command has a time-out.
title: Switch over while archive_command hangs
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {archive_mode: "on", archive_command: timeout 0.5 sleep 3600}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: wal_burst, on: primary, params: {segments: 1}}
  - {at: 5s, action: switchover}
duration: 25s
recovery: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
