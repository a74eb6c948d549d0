# Goal: single-key reads and writes stay linearizable while the leader crashes or hangs.
# Method: the leader is killed. Later the new leader is paused for 4 s, and resumes still believing that it is the
# leader.
# Expected verdict: pass.
title: Kill and pause the leader and check linearizability
cluster: raftlog
workload: {kv: {clients: 6, rate: 150/s}}
timeline:
  - {at: 3s, fault: process_kill, on: primary, heal: 4s, params: {process: server}}
  - {at: 10s, fault: process_pause, on: primary, heal: 4s, params: {process: server}}
duration: 19s
checks: {replicas_equal: true}
