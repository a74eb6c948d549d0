# Goal: a standby cluster takes over from a failed site. The failed site rejoins as a standby cluster and later becomes
# the primary site again.
# Method: site a loses power, and site b is promoted manually. Replication between the sites is asynchronous, so 0.1 s
# of writes may be lost. The failback is a switchover.
# Expected verdict: pass.
title: Promote the standby cluster after a site failure, then fail back
cluster: {preset: site-with-standby-cluster, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: "zone:a", heal: 12s}
  - {at: 5s, action: failover, on: pg-node-3, params: {to: pg-node-3}}
  - {at: 55s, action: switchover, params: {to: pg-node-1}}
duration: 80s
checks: {acked_lost: 5, two_writers_s: 0, replicas_equal: true, leader_changes: 2}
