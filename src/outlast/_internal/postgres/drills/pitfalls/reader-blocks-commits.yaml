# Goal: a long recovery conflict on the synchronous standby stalls commits only briefly.
# Method: with remote_apply, commits wait for WAL replay. A transaction blocks replay for 12 s, unless
# max_standby_streaming_delay cancels it sooner.
# Expected verdict: pass.
title: Block WAL replay on the synchronous standby with a long transaction
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {synchronous_commit: remote_apply, max_standby_streaming_delay: 3s}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: recovery_conflict, on: sync-standby, heal: 12s}
duration: 17s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 6}
