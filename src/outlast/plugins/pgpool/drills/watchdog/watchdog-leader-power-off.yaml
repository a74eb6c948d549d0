# Goal: when the leading Pgpool-II is lost, another takes the virtual address and the primary stays where it is.
# Method: clients append through the virtual address; its holder loses power and later comes back.
title: Cut the power of the Pgpool-II that holds the virtual address
cluster: {preset: pgpool-watchdog, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: watchdog-leader, heal: 25s}
duration: 32s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, promotions: 0, outage_s: 18}
