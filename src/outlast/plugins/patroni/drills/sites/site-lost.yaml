# Goal: when the primary's whole site goes dark, another site takes over with every acknowledged write.
# Method: all hosts of zone a lose power at once, the etcd member too, and stay off until the load ends. The limit
# leaves room for an etcd election, which renews the dead primary's lease.
title: Cut the power of the primary's site
cluster: {preset: two-sites-and-witness, profile: fast}
workload: {append: {clients: 8, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: "zone:a", heal: end}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 40}
