# Goal: drivers disconnect from a primary that is still reachable but can no longer commit.
# Method: the primary is partitioned from the other members, but not from clients. Commits block until it is demoted.
# Expected verdict: pass.
title: Test client drivers while the primary is partitioned from the cluster
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: net_partition, on: primary, params: {kind: isolate, clients: none}}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
