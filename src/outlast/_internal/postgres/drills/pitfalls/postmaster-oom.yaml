# Goal: no committed write is lost when the kernel's OOM killer kills the postmaster.
# Method: the postmaster runs out of memory (requires root), and its child processes exit without flushing the WAL
# buffers. With synchronous_commit=on, those buffers hold no acknowledged commits. The long wal_writer_delay makes
# data loss easy to reproduce with synchronous_commit=off.
# Expected verdict: pass.
# Source: PostgreSQL manual, "Linux Memory Overcommit" and "Asynchronous Commit".
title: Trigger an OOM kill of the primary's postmaster
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {synchronous_commit: "on", wal_writer_delay: 10s}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: postmaster_oom_kill, on: primary, heal: 1s}
duration: 15s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
