# Goal: pg_auto_failover does not promote a standby that lacks committed writes.
# Method: both standbys are isolated, so the monitor assigns the primary the state wait_primary, in which commits wait
# for no standby. The primary then loses power, and the standbys return. With three or more nodes, the monitor promotes
# one of them if it lags by no more than promote_wal_log_threshold.
# Expected verdict: fail (lost_writes). It passes with --set sync=strict, because commits then block.
title: Power off the primary while pg_auto_failover has turned synchronous replication off
cluster: {preset: pg_auto_failover, profile: fast, sync: on, dataset: null, services: [], ports: {}}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: [postgres-replica1, postgres-replica2], heal: 14s, params: {kind: isolate}}
  - {at: 13s, fault: host_power_off, on: primary, heal: after_failover}
duration: 60s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 45, leader_changes: 1}
