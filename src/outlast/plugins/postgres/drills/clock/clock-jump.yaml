# Goal: what a wall clock says must not decide who leads, what is durable, or in which order writes happened.
# Method: the primary's clock jumps an hour forward, one standby's an hour back; under load, long enough for every
# lease and time-out of the manager to pass; then both jump back.
title: Move the wall clocks of the primary and a standby apart by two hours
workload: {append: {clients: 8, rate: 500/s}}
cluster: {clocks: on}
timeline:
  - {at: 3s, fault: clock_jump, on: primary, params: {by_s: 3600}, heal: 25s}
  - {at: 4s, fault: clock_jump, on: one-standby, params: {by_s: -3600}, heal: 25s}
duration: 35s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
