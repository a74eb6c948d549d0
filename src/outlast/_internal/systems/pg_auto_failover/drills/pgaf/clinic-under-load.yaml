# Goal: each appointment and its audit log entry commit atomically across a switchover and a failover.
# Method: eight clients book appointments and search for patients. After a switchover, the new primary's host loses
# power.
# Expected verdict: pass.
title: Run the healthcare workload through a switchover and a failover
cluster: {dataset: healthcare}
workload: {healthcare: {clients: 8, rate: 100/s}}
timeline:
  - {at: 3s, action: switchover, on: primary}
  - {at: 18s, fault: host_power_off, on: primary, heal: after_failover}
# Until the new primary has left the state wait_primary, a failover can hang or lose writes.
sequential: true
duration: 50s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, rejoin_s: 60, leader_changes: 2}
