# Goal: a leader that cannot reach its peers stops acknowledging writes, and the other members elect a new leader.
# Method: the leader is partitioned from its peers for 8 s, but stays reachable by clients.
# Expected verdict: pass.
title: Partition the leader from its peers
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 8s, params: {kind: isolate}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
