# Goal: the last of three nodes takes over when the primary and a synchronous standby are lost together.
# Method: both hosts are without power until the load ends. Commits wait for both standbys, so the survivor is
# known to have them all.
# Source: Patroni documentation, "Replication modes", synchronous_node_count.
title: Lose the primary and its first candidate at once
cluster:
  preset: patroni
  profile: fast
  patroni: {synchronous_node_count: 2}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: sync-standby, heal: end}
  - {at: 4s, fault: host_power_off, on: primary, heal: end}
duration: 34s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
