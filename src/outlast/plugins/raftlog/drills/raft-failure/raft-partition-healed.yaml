# Goal: after a partition in which the leader stood alone all members hold the same.
# Method: the leader is cut off from its peers, not from the clients, who may go on asking it; the others elect; the
# partition is healed and every member compared.
# Source: requirements of the Raft log, failure suite, "Data Consistency After Partition".
title: Cut the leader off from its peers; once healed every member holds the same
cluster: raftlog
workload: {log: {clients: {follow: 8, pinned: on}, rate: 300/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 8s, params: {kind: isolate}}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
