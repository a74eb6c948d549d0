# Goal: after SIGKILL, a member recovers every message from its write-ahead log.
# Method: a follower is killed with SIGKILL and restarted 4 s later. The same is then done to the leader.
# Expected verdict: pass.
title: Kill a follower, then the leader, and check crash recovery
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, fault: process_kill, on: one-standby, heal: 4s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: primary, heal: 4s, params: {process: server}}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true}
