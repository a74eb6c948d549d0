# Goal: a member that was stopped in order has every message again soon after its start.
# Method: a follower gets SIGTERM, messages are appended while it is away, and it is started 6 s later.
# Source: requirements of the Raft log, recovery suite, "Graceful Shutdown and Rejoin".
title: Stop a member with SIGTERM; it catches up when it is started
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_stop, on: one-standby, heal: 6s, params: {process: server}}
duration: 15s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
