# Goal: under sustained load and repeated failures, no acknowledged message is lost and all members stay consistent.
# Method: every minute the leader is killed, then a follower loses power, and then the leader is partitioned.
# Set the length with --duration, for example 60s, 10m or 24h.
# Expected verdict: pass.
title: Inject repeated failures under sustained load
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 10s, every: 60s, fault: process_kill, on: primary, heal: 5s, params: {process: server}}
  - {at: 30s, every: 60s, fault: host_power_off, on: one-standby, heal: 5s}
  - {at: 45s, every: 60s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
duration: 60s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
