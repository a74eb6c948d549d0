# Goal: when the leader dies, the other members elect a new leader and no acknowledged message is lost.
# Method: eight clients append at a steady rate. The leader is killed with SIGKILL and restarted 8 s later.
# Expected verdict: pass.
title: Kill the Raft leader and check that a new leader is elected
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 8s, params: {process: server}}
duration: 18s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
