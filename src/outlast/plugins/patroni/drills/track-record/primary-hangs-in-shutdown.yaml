# Goal: a standby takes over when the primary's PostgreSQL hangs during a restart.
# Method: a standby is cut off for a few seconds, which holds the restart in its shutdown, and PostgreSQL gets SIGSTOP there.
# While a restart is in progress Patroni does not query the server. It keeps renewing the leader key and feeding the
# watchdog, so nobody takes over until PostgreSQL resumes.
# This drill fails, even with a watchdog.
title: The primary's PostgreSQL hangs while Patroni restarts it
cluster: {sync: off, profile: fast, watchdog: on}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: one-standby, heal: 4s, params: {kind: replication-only}}
  - {at: 3s, action: restart, on: pg-node-1}
  - {at: 5s, fault: process_pause, on: pg-node-1, heal: 33s, params: {process: server}}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
