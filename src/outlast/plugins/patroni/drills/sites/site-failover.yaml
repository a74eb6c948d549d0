# Goal: a standby cluster takes over from a lost site, which comes back as its standby and later takes over again.
# Method: site a loses power, and an operator promotes site b. Replication between sites is asynchronous, so a tenth of
# a second's writes may be lost. The way back is a switchover.
title: Promote the standby cluster after the loss of a site, and go back
cluster: {preset: site-with-standby-cluster, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: "zone:a", heal: 12s}
  - {at: 5s, action: failover, on: pg-node-3, params: {to: pg-node-3}}
  - {at: 55s, action: switchover, params: {to: pg-node-1}}
duration: 80s
checks: {acked_lost: 5, two_writers_s: 0, replicas_equal: true, leader_changes: 2}
