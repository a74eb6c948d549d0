# Goal: when the primary's entire site fails, another site takes over without data loss.
# Method: all hosts in zone a, including its etcd member, lose power at the same time and stay off until the workload
# ends. The downtime limit allows for an etcd election, which renews the failed primary's lease.
# Expected verdict: pass.
title: Power off the primary's entire site
cluster: {preset: two-sites-and-witness, profile: fast}
workload: {append: {clients: 8, rate: 50/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: "zone:a", heal: end}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 40}
