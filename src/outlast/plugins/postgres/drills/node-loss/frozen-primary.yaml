# Goal: a primary that stalls as a paused virtual machine does, and later wakes up, must not go on as primary.
# Method: its host's packets vanish and all of it is stopped until another node has taken over; then it goes on as if
# no time had passed, with its connections and its belief that it leads.
title: Freeze the primary's machine and wake it up after the failover
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 5s, fault: host_frozen, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
