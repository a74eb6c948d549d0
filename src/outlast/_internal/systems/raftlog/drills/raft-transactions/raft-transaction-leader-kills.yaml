# Goal: transactions survive repeated leader failures. Each one is atomic, aborted messages are never read, and each
# message is processed exactly once.
# Method: four clients continuously send, consume and produce in transactions, so some transactions are always open. The
# leader, which is also the transaction coordinator, is killed four times with SIGKILL and restarted 3 s later each
# time.
# Expected verdict: pass.
# Source: Kafka's guarantees for transactional producers (KIP-98); Jepsen's tests of Redpanda and Bufstream.
title: Kill the leader four times and check that transactions stay atomic
cluster: raftlog
workload: {log-transactions: {clients: 4}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 11s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 18s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
  - {at: 25s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
duration: 32s
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true, leader_changes: 4}
