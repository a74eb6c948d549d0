# Goal: a partitioned leader cannot commit or abort a transaction, and delayed requests have no effect after it rejoins.
# Method: four clients send, consume and produce in transactions. The leader is partitioned from its peers. The next
# leader is partitioned from both its peers and the clients, which delays client requests until the partition heals.
# Finally, all members are partitioned from each other.
# Expected verdict: pass.
# Source: Jepsen's test of Bufstream, in which delayed requests caused torn transactions (KAFKA-17754).
title: Partition the leader and check that transactions stay atomic
cluster: raftlog
workload: {log-transactions: {clients: 4}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
  - {at: 14s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate, clients: cut}}
  - {at: 24s, fault: net_partition, on: majority, heal: 5s, params: {kind: isolate}}
duration: 36s
checks: {acked_lost: 0, accepted_without_majority: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true}
