# Goal: with six shards, whose leaders are on all members, nothing acknowledged is lost when these die or are cut off.
# Method: twelve clients append to twelve partitions, two of each shard. The leader of shard 0 gets SIGKILL, later one of
# its followers, and then its leader is cut off from its peers. Each comes back and is given its share to lead again.
# Source: Raft's safety, for each of several groups that share one write-ahead log.
title: Kill a member twice and cut one off under six shards; nothing acknowledged is lost in any
cluster: {preset: raftlog, shards: 6}
workload: {log: {clients: 12, rate: 120/s, partitions: 12}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 12s, fault: process_kill, on: one-standby, heal: 3s, params: {process: server}}
  - {at: 20s, fault: net_partition, on: primary, heal: 4s, params: {kind: isolate}}
duration: 32s
checks: {acked_lost: 0, availability: 0.8, rejoin_s: 5s, replicas_equal: true}
