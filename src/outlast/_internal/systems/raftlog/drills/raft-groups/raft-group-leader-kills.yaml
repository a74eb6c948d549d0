# Goal: a consumer group survives repeated leader failures, and each message is delivered to exactly one consumer.
# Method: three clients append to ten partitions, and five consumers read them. The leader, which is also the group
# coordinator, is killed six times with SIGKILL and restarted 3 s later each time.
# Expected verdict: pass.
# Source: Kafka's guarantees for consumer groups.
title: Kill the leader six times while a consumer group is reading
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
