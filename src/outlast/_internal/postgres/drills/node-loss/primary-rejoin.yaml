# Goal: the old primary rejoins without manual intervention, using pg_rewind if necessary.
# Method: the primary's host is powered off, and powered on again after the failover. Within 60 s, it must be a
# standby on the new timeline. It must contain the same rows as the other nodes.
# Expected verdict: pass.
title: Power off the primary and check that it rejoins as a standby
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 2s, fault: host_power_off, on: primary, heal: after_failover}
duration: 60s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, rejoin_s: 60, leader_changes: 1}
