# Goal: Pgpool-II fails over although the primary died while it was being asked something.
# Method: the primary's server hangs for longer than sr_check_period, so that a replication check waits for its answer;
# then its host loses power. Without the hang, a power loss falls into a check only now and then.
# Source: Pgpool-II 4.3.5, do_worker_child() and find_primary_node(). The check has no time-out and holds a lock that
# the failover needs.
title: Cut the power of a primary that has just begun to hang
cluster: {preset: pgpool, profile: fast, pgpool: {sr_check_period: 0}}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 3s, fault: process_pause, on: pg-node-1, heal: 18s, params: {process: postgres}}
  - {at: 4.5s, fault: host_power_off, on: pg-node-1, heal: 16s}
duration: 28s
recovery: 15s
checks: {acked_lost: 0, two_writers_s: 0, leader_changes: 1}
