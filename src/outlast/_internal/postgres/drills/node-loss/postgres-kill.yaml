# Goal: a crashed primary is restarted or replaced without losing committed writes.
# Method: 8 clients insert rows at a steady rate. The postmaster and its child processes are killed with SIGKILL while
# the cluster manager keeps running. The manager usually restarts the same node in place.
# Expected verdict: pass.
title: Kill PostgreSQL on the primary and check for data loss after it recovers
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 3s, fault: process_kill, on: primary, params: {process: postgres}}
duration: 15s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
