# Goal: the loss of a standby, the synchronous one included, stops writes at most until the manager names another.
# Method: the power of a standby, chosen by the seed, goes and comes back ten seconds later.
title: Cut a standby's power; writes go on and the standby catches up
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: one-standby, heal: 10s}
duration: 25s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
