# Goal: the cluster takes writes for as long as a majority lives, and none after that.
# Method: one member's process is killed, then another's; both are started 8 s after the second kill.
# Source: requirements of the Raft log, failure suite, "Cascading Failures".
title: Kill member after member; writes go on while a majority lives, and none is accepted after
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 14s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: one-standby, heal: 8s, params: {process: server}}
duration: 28s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 20s, replicas_equal: true}
