# Goal: the monitor is no part of the way of a write, and once it is back it does its work again.
# Method: the monitor's host loses its power for longer than an outage may last, while clients write; half a minute
# later, with the monitor back, the primary's host loses its power and a standby must take over.
title: Lose the monitor, then with the monitor back lose the primary
cluster: {preset: pg_auto_failover, profile: fast}
needs: [has-monitor]
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: monitor, heal: 12s}
  - {at: 30s, fault: host_power_off, on: primary, heal: after_failover}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 11, leader_changes: 1}
