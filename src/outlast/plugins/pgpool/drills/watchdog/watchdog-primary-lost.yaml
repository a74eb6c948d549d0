# Goal: the Pgpool-II that are left agree on one failover, although one of them is lost too.
# Method: a balancer that does not lead loses power, and then the primary does.
title: Cut the power of a standby Pgpool-II, and then of the primary
cluster: {preset: pgpool-watchdog, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: host_power_off, on: watchdog-standby, heal: 30s}
  - {at: 10s, fault: host_power_off, on: pg-node-1, heal: 22s}
duration: 36s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, promotions: 1, outage_s: 15}
