# Goal: when the kernel kills one backend for want of memory, the server starts again by itself and loses nothing.
# Method: a limit on the server's control group and a statement that outgrows it (root only); PostgreSQL takes the
# SIGKILL of one process for a crash of all.
title: Have the kernel's OOM killer take a backend of the primary; nothing acknowledged may be lost
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: oom_kill, on: primary, heal: 10s}
duration: 25s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
