# Goal: when two of three are lost and one returns, the two go on, and what was acknowledged is there.
# Method: two members are killed; one is started 6 s later, the other only 8 s after that.
# Source: requirements of the Raft log, recovery suite, "Concurrent Failures and Recovery".
title: Kill two members, start one; the cluster takes writes again
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 16s, params: {process: server}}
  - {at: 5s, fault: process_kill, on: one-standby, heal: 6s, params: {process: server}}
duration: 28s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 16s, replicas_equal: true}
