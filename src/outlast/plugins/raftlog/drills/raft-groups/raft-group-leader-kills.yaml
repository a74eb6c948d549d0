# Goal: a consumer group goes on while one leader after another dies: each message to one member, nothing passed over.
# Method: five members take what three clients append to ten partitions; the leader, which coordinates the group too,
# gets SIGKILL six times and is started again 3 s after each.
# Source: Kafka's promises to consumer groups; the leader's death is its coordinator's death.
title: Kill the leader six times under a consumer group of five; each message is read by exactly one member
cluster: raftlog
workload: {log-group: {clients: 8, rate: 80/s}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 11s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 18s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 25s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 32s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 39s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
duration: 46s
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true, leader_changes: 6}
