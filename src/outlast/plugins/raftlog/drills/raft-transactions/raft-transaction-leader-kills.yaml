# Goal: transactions go on while one leader after another dies: none torn, none aborted and read, each message
# transformed once.
# Method: four clients send, consume and produce in transactions without a pause, so some are always open; the leader,
# which coordinates them too, gets SIGKILL four times and is started again 3 s after each.
# Source: Kafka's promises to transactional producers (KIP-98); Jepsen's tests of Redpanda and Bufstream.
title: Kill the leader four times under transactions; each is all or nothing
cluster: raftlog
workload: {log-transactions: {clients: 4}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 11s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 18s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 25s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
duration: 32s
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true, leader_changes: 4}
