# Goal: losing the primary causes at most 30 s of downtime and no data loss. The old primary rejoins as a standby.
# Method: 8 clients insert rows. The primary's host is powered off, and powered on again after the failover.
# Expected verdict: pass. On Patroni, use --profile fast: its default ttl of 30 s leaves no margin.
title: Power off the primary under load and require a failover within 30 s
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary, heal: after_failover}
duration: 32s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, rejoin_s: 60, leader_changes: 1}
