# Goal: the last of three nodes takes over when the primary and a synchronous standby fail together.
# Method: both hosts stay powered off until the workload ends. Commits wait for both standbys, so the surviving node is
# guaranteed to have every commit. The limit is a failover's 26 s, plus a 2 s connect timeout for each lost host.
# Expected verdict: pass.
# Source: Patroni documentation, "Replication modes", synchronous_node_count.
title: Power off the primary and a synchronous standby at the same time
cluster:
  preset: patroni
  profile: fast
  patroni: {synchronous_node_count: 2}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: sync-standby, heal: end}
  - {at: 4s, fault: host_power_off, on: primary, heal: end}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
