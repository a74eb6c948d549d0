# Goal: a planned move of the primary interrupts writes for seconds and loses none.
# Method: eight clients append at a steady rate while the manager is asked to move the primary to a standby of its choice.
title: Move a healthy primary; writes pause for a moment and none is lost
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 2s, action: switchover, on: primary}
duration: 20s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15, leader_changes: 1}
