# Goal: the WAL archive has no gap between the old primary and the new one.
# Method: back up the primary, power it off under load, and wait for a failover. Then delete all rows. A point-in-time
# restore to just before the deletion must contain the writes committed on both timelines.
# Expected verdict: pass.
title: Restore a backup across a failover and timeline change
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 12s, fault: host_power_off, on: primary, heal: after_failover}
  - {at: 58s, action: mistake, on: primary}
duration: 62s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
