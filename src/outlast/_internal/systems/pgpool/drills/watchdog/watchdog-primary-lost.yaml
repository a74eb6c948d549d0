# Goal: two of three Pgpool-II instances agree on a single failover while the third is down.
# Method: a standby Pgpool-II instance loses power, and then the primary loses power.
# Expected verdict: pass.
title: Power off a standby Pgpool-II instance, then the primary
cluster: {preset: pgpool-watchdog, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: host_power_off, on: watchdog-standby, heal: 30s}
  - {at: 10s, fault: host_power_off, on: pg-node-1, heal: 22s}
duration: 36s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, promotions: 1, outage_s: 15}
