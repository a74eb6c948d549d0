# Goal: a primary whose PostgreSQL hung through a failover accepts no write when it resumes.
# Method: SIGSTOP to the primary's PostgreSQL blocks its Patroni too, and a standby is promoted. The node is cut off from
# etcd just before SIGCONT, so Patroni demotes it only when retry_timeout has passed. Until then both nodes accept writes.
# Without a watchdog this drill fails. With --set watchdog=on it passes.
title: The primary's PostgreSQL hangs through a failover, and resumes while cut off from etcd
cluster: {sync: off, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: process_pause, on: pg-node-1, heal: 29s, params: {process: server}}
  - {at: 30s, fault: net_partition, on: pg-node-1, heal: 9s, params: {kind: dcs-only}}
duration: 42s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
