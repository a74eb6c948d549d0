# Goal: when two of three members fail and one returns, writes resume and no acknowledged message is lost.
# Method: two followers are killed. One is restarted after 6 s, and the other after 16 s.
# Expected verdict: pass.
title: Kill two members, restart one, and check that writes resume
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 16s, params: {process: server}}
  - {at: 5s, fault: process_kill, on: one-standby, heal: 6s, params: {process: server}}
duration: 28s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 16s, replicas_equal: true}
