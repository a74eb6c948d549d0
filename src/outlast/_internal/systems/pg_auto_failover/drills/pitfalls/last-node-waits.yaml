# Goal: a pg_auto_failover failover that is waiting for a second standby completes when that standby returns.
# Method: the primary and one standby lose power, and the standby returns 10 s later. Either standby may have confirmed
# a commit, so the surviving node stays in report_lsn until both standbys have reported to the monitor.
# Expected verdict: pass.
title: With pg_auto_failover, power off the primary and a standby, then restore only the standby
cluster: {preset: pg_auto_failover, profile: fast, sync: strict, dataset: null, services: [], ports: {}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: one-standby, heal: 10s}
  - {at: 3s, fault: host_power_off, on: primary, heal: end}
duration: 35s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 28}
