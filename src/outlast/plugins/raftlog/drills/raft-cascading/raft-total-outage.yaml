# Goal: 3, 2, 1, 0 members, and all back: nothing acknowledged is lost, and it takes writes again within 10 s.
# Method: member after member is killed; with one left nothing may be accepted; then all are started at once.
# Source: requirements of the Raft log, "Cascading Failure Testing" (35, 13 and 0 of 50 messages; 48 of 48 recovered).
title: Kill all members one by one, then start all; every acknowledged message is back
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 16s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: primary, heal: 10s, params: {process: server}}
  - {at: 16s, fault: process_kill, on: one-standby, heal: 4s, params: {process: server}}
duration: 32s
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 22s, replicas_equal: true}
