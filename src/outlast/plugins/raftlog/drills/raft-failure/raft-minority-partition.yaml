# Goal: a member that is cut off from the others holds up nobody.
# Method: one follower is cut off from its peers and from the clients for 8 s; the majority must take writes meanwhile.
# Source: requirements of the Raft log, failure suite, "Minority Partition".
title: Cut one follower off; the majority goes on without a gap
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: net_partition, on: one-standby, heal: 8s, params: {kind: isolate, clients: cut}}
duration: 18s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
