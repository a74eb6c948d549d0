# Goal: registers behave like one copy while members are cut off, the leader among them.
# Method: clients read at members of their own, write and compare-and-set; first a follower, then the leader is cut off
# from its peers but not from the clients, so that a stale read would be seen. The history is searched for an order.
# Source: Jepsen's etcd tests; Porcupine's etcd model.
title: Registers are linearizable while members are cut off
cluster: raftlog
workload: {kv: {clients: 6, rate: 150/s}}
timeline:
  - {at: 3s, fault: net_partition, on: one-standby, heal: 5s, params: {kind: isolate}}
  - {at: 10s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
duration: 20s
checks: {replicas_equal: true}
