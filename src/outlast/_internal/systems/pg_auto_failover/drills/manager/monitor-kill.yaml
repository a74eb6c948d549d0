# Goal: writes continue while the monitor is down, and failover works again after the monitor returns.
# Method: the monitor's host is powered off under load for longer than the downtime limit. After the monitor has
# returned, the primary's host is powered off, and a standby must take over.
# Expected verdict: pass.
title: Power off pg_auto_failover's monitor, restore it, then power off the primary
cluster: {preset: pg_auto_failover, profile: fast}
needs: [has-monitor]
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: monitor, heal: 12s}
  - {at: 30s, fault: host_power_off, on: primary, heal: after_failover}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 11, leader_changes: 1}
