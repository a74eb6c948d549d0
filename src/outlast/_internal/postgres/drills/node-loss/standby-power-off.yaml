# Goal: losing a standby blocks writes only until the cluster manager picks another synchronous standby.
# Method: a standby, chosen by the random seed, is powered off for 10 s.
# Expected verdict: pass.
title: Power off a standby and check that it catches up afterwards
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: one-standby, heal: 10s}
duration: 25s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
