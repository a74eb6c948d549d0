# Goal: a standby takes over when PostgreSQL on the primary hangs during a restart.
# Method: a standby is partitioned for a few seconds, which delays the shutdown phase of the restart. During that phase,
# PostgreSQL receives SIGSTOP. Patroni does not query the server during a restart. It keeps renewing the leader key and
# resetting the watchdog timer, so no standby is promoted until PostgreSQL resumes.
# Expected verdict: fail (outage, fault_effects or leader_changes). It fails even with a watchdog.
title: Freeze PostgreSQL on the primary while Patroni is restarting it
cluster: {sync: off, profile: fast, watchdog: on}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: one-standby, heal: 4s, params: {kind: replication-only}}
  - {at: 3s, action: restart, on: pg-node-1}
  - {at: 5s, fault: process_pause, on: pg-node-1, heal: 33s, params: {process: server}}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
