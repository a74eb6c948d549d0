# Goal: with six shards whose leaders are spread over all members, no acknowledged message is lost when members are
# killed or partitioned.
# Method: twelve clients append to twelve partitions, two per shard. The leader of shard 0 is killed with SIGKILL, then
# one of its followers is killed, and then its leader is partitioned from its peers. Shard leadership is rebalanced each
# time a member returns.
# Expected verdict: pass.
# Source: Raft's safety properties, applied to several groups that share one write-ahead log.
title: Kill and partition members of a cluster with six shards
cluster: {preset: raftlog, shards: 6}
workload: {log: {clients: 12, rate: 120/s, partitions: 12}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 12s, fault: process_kill, on: one-standby, heal: 3s, params: {process: server}}
  - {at: 20s, fault: net_partition, on: primary, heal: 4s, params: {kind: isolate}}
duration: 32s
checks: {acked_lost: 0, availability: 0.8, rejoin_s: 5s, replicas_equal: true}
