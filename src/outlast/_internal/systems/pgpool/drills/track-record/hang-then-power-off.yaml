# Goal: Pgpool-II fails over even if the primary dies during a replication check.
# Method: PostgreSQL on the primary hangs, and then its host loses power. With --set pgpool.sr_check_period=1, a
# replication check is waiting for a response at that moment, and the drill fails. The check has no timeout and holds a
# lock that the failover needs. By default this drill disables the check (sr_check_period: 0) and passes.
# Expected verdict: pass.
# Source: Pgpool-II 4.3.5, do_worker_child() and find_primary_node().
title: Freeze PostgreSQL on the primary, then power off its host
cluster: {preset: pgpool, profile: fast, pgpool: {sr_check_period: 0}}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 3s, fault: process_pause, on: pg-node-1, heal: 18s, params: {process: postgres}}
  - {at: 4.5s, fault: host_power_off, on: pg-node-1, heal: 16s}
duration: 28s
recovery: 15s
checks: {acked_lost: 0, two_writers_s: 0, leader_changes: 1}
