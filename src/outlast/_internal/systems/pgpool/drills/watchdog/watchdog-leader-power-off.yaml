# Goal: when the watchdog leader fails, another Pgpool-II instance takes over the virtual IP without a database
# failover.
# Method: clients write through the virtual IP. The instance that holds it loses power and later restarts.
# Expected verdict: pass.
title: Power off the Pgpool-II instance that holds the virtual IP
cluster: {preset: pgpool-watchdog, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: watchdog-leader, heal: 25s}
duration: 32s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, promotions: 0, outage_s: 18}
