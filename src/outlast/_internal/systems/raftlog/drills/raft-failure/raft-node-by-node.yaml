# Goal: the cluster accepts writes only while a majority of its members is running.
# Method: two followers are killed in turn. Both are restarted 8 s after the second kill.
# Expected verdict: pass.
title: Kill followers one at a time until the cluster loses quorum
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 14s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: one-standby, heal: 8s, params: {process: server}}
duration: 28s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 20s, replicas_equal: true}
