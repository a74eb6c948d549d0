# Goal: after a total outage, the cluster recovers every acknowledged message and accepts writes within 10 s.
# Method: the members are killed one at a time, and then all are restarted together. No write may be accepted while only
# one member is running.
# Expected verdict: pass.
title: Kill all members one at a time, then restart the cluster
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: process_kill, on: one-standby, heal: 16s, params: {process: server}}
  - {at: 10s, fault: process_kill, on: primary, heal: 10s, params: {process: server}}
  - {at: 16s, fault: process_kill, on: one-standby, heal: 4s, params: {process: server}}
duration: 32s
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 22s, replicas_equal: true}
