# Goal: the server recovers without data loss when the kernel's OOM killer kills a backend.
# Method: a query exceeds a cgroup memory limit (requires root). PostgreSQL responds to the killed backend by
# restarting all its processes and running crash recovery.
# Expected verdict: pass.
title: Trigger an OOM kill of a backend on the primary
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: oom_kill, on: primary, heal: 10s}
duration: 25s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
