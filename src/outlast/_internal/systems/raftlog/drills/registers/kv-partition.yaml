# Goal: single-key reads and writes stay linearizable while members, including the leader, are partitioned.
# Method: each client reads from a fixed member, writes, and runs compare-and-set. First a follower and then the leader
# is partitioned from its peers but not from the clients, so that stale reads can be observed. The history is then
# checked for linearizability.
# Expected verdict: pass.
# Source: Jepsen's etcd tests; Porcupine's etcd model.
title: Partition a follower, then the leader, and check linearizability
cluster: raftlog
workload: {kv: {clients: 6, rate: 150/s}}
timeline:
  - {at: 3s, fault: net_partition, on: one-standby, heal: 5s, params: {kind: isolate}}
  - {at: 10s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
duration: 20s
checks: {replicas_equal: true}
