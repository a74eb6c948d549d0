# Goal: a planned switchover interrupts writes for at most 15 s and loses none.
# Method: 8 clients insert rows at a steady rate while the cluster manager switches over to a standby of its choice.
# Expected verdict: pass.
title: Perform a planned switchover and check for downtime and data loss
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 2s, action: switchover, on: primary}
duration: 20s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15, leader_changes: 1}
