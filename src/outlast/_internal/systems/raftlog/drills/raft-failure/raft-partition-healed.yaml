# Goal: all members have identical logs after a partition that isolated the leader has healed.
# Method: the leader is partitioned from its peers but stays reachable by clients. The other members elect a new leader.
# After the partition heals, the logs of all members are compared.
# Expected verdict: pass.
title: Partition the leader, then check that all members converge
cluster: raftlog
workload: {log: {clients: {follow: 8, pinned: on}, rate: 300/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 8s, params: {kind: isolate}}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
