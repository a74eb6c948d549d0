# Goal: a switchover completes even though the WAL archive is unresponsive.
# Method: archive_command hangs, and a primary waits for its archiver during shutdown. In this drill, the command has
# a timeout.
# Expected verdict: pass.
title: Perform a switchover while archive_command hangs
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
