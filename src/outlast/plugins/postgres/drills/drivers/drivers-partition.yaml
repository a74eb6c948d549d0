# Goal: drivers leave a primary that still answers them but can no longer commit.
# Method: it is cut off from the other members only. Commits wait until it is demoted.
title: Drivers while the primary is cut off from the cluster
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: net_partition, on: primary, params: {kind: isolate, clients: none}}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
