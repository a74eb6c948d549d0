# Goal: a member that has missed thousands of messages catches up.
# Method: a follower's host is powered off for 10 s while clients append 500 messages per second, about 5,000 in total.
# Expected verdict: pass.
title: Check that a follower catches up after missing thousands of messages
cluster: raftlog
workload: {log: {clients: 16, rate: 500/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: one-standby, heal: 10s}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
