# Goal: a member that was away for thousands of messages catches up.
# Method: a follower's host is off for 10 s while 500 messages a second are appended: some 5,000,
# where 250 would do. Source: requirements of the Raft log, recovery suite, "Stale Node Catch-up".
title: Leave a member thousands of messages behind; it catches up
cluster: raftlog
workload: {log: {clients: 16, rate: 500/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: one-standby, heal: 10s}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
