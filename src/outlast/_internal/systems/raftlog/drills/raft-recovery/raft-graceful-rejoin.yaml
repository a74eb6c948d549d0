# Goal: a member that was shut down cleanly catches up soon after it restarts.
# Method: a follower is stopped with SIGTERM and restarted 6 s later, while clients keep appending.
# Expected verdict: pass.
title: Stop a follower cleanly and check that it catches up after a restart
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_stop, on: one-standby, heal: 6s, params: {process: server}}
duration: 15s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
