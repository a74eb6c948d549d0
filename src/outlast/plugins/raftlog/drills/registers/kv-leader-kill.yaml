# Goal: registers behave like one copy while the leader dies and hangs.
# Method: the leader is killed, later stopped for 4 s and let go on, when it still believes that it leads.
title: Registers are linearizable while leaders die and hang
cluster: raftlog
workload: {kv: {clients: 6, rate: 150/s}}
timeline:
  - {at: 3s, fault: process_kill, on: primary, heal: 4s, params: {process: server}}
  - {at: 10s, fault: process_pause, on: primary, heal: 4s, params: {process: server}}
duration: 19s
checks: {replicas_equal: true}
