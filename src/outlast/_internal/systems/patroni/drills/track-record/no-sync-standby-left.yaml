# Goal: the cluster fails over when the primary stops just after its synchronous standby was restarted.
# Method: a standby loses its synchronous status before a restart, and the primary is stopped before another standby
# becomes synchronous. Patroni promotes only synchronous standbys, so the cluster has no primary until the old one
# returns.
# Expected verdict: fail (outage), or pass if it misses the race. It shows the availability cost of synchronous_mode.
title: Restart the synchronous standby, then immediately stop the primary
cluster: {sync: on, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, action: restart, on: sync-standby}
  - {at: 4s, fault: process_stop, on: primary, heal: 25s, params: {process: manager}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
