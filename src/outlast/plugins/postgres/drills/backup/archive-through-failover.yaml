# Goal: the archive has no gap where one primary's WAL ends and the next one's begins.
# Method: a backup of the first primary; its host loses power amid the load and another node takes over, on a new
# timeline; rows are then deleted by mistake. A server restored from the old primary's backup to the instant before the
# mistake must have followed the change of timelines: it has what was acknowledged on both.
title: A restore follows a failover; what both primaries acknowledged before a mistake is there
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 12s, fault: host_power_off, on: primary, heal: after_failover}
  - {at: 58s, action: mistake, on: primary}
duration: 62s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
