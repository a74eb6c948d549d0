# Goal: no acknowledged write is lost when the kernel's OOM killer takes the postmaster.
# Method: the postmaster runs out of memory (root only), and its other processes exit without writing their WAL buffers.
# Commits waited for their WAL, so none is in there. The long wal_writer_delay widens the window for the control.
# Source: PostgreSQL manual, "Linux Memory Overcommit" and "Asynchronous Commit".
title: Have the OOM killer take the primary's postmaster
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {synchronous_commit: "on", wal_writer_delay: 10s}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: postmaster_oom_kill, on: primary, heal: 1s}
duration: 15s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
