# Goal: after SIGKILL a member recovers from its write-ahead log and has every message.
# Method: a follower's process gets SIGKILL and is started 4 s later; then the leader's.
# Source: requirements of the Raft log, recovery suite, "Crash Recovery".
title: Kill a follower, then the leader; each recovers from its log with every message
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, fault: process_kill, on: one-standby, heal: 4s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: primary, heal: 4s, params: {process: server}}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true}
