# Goal: a primary whose PostgreSQL hung during a failover accepts no writes when it resumes.
# Method: sending SIGSTOP to PostgreSQL on the primary also blocks its Patroni, and a standby is promoted. The old
# primary is partitioned from etcd just before SIGCONT, so Patroni demotes it only after retry_timeout. Until then, both
# nodes accept writes.
# Expected verdict: fail (split_brain or lost_writes). It passes with --set watchdog=on.
title: Freeze the primary until a standby is promoted, then resume it without access to etcd
cluster: {sync: off, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: process_pause, on: pg-node-1, heal: 29s, params: {process: server}}
  - {at: 30s, fault: net_partition, on: pg-node-1, heal: 9s, params: {kind: dcs-only}}
duration: 42s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
