# Goal: drivers cope with a primary that stalls and later wakes up with their connections still open.
# Method: its host is frozen until another node has taken over.
title: Drivers while the primary freezes and wakes up again
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: host_frozen, on: primary, heal: after_failover}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
