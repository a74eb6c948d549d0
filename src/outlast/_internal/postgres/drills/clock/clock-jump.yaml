# Goal: clock changes do not affect leadership, durability or the order of writes.
# Method: under load, the primary's clock jumps forward one hour and a standby's clock jumps back one hour. Both are
# reset after 25 s.
# Expected verdict: pass.
title: Move the clocks of the primary and a standby two hours apart
workload: {append: {clients: 8, rate: 500/s}}
cluster: {clocks: on}
timeline:
  - {at: 3s, fault: clock_jump, on: primary, params: {by_s: 3600}, heal: 25s}
  - {at: 4s, fault: clock_jump, on: one-standby, params: {by_s: -3600}, heal: 25s}
duration: 35s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
