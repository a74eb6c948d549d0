# Goal: a leader that is cut off ends no transaction, and what it was sent does no harm when it is back.
# Method: four clients send, consume and produce in transactions; the leader is cut off from its peers, then the next
# from its peers and the clients, whose requests are delayed until it heals; then nobody has a majority.
# Source: Jepsen's test of Bufstream, where delayed requests tore transactions (KAFKA-17754).
title: Cut the leader off under transactions; each is all or nothing
cluster: raftlog
workload: {log-transactions: {clients: 4}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
  - {at: 14s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate, clients: cut}}
  - {at: 24s, fault: net_partition, on: majority, heal: 5s, params: {kind: isolate}}
duration: 36s
checks: {acked_lost: 0, accepted_without_majority: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true}
