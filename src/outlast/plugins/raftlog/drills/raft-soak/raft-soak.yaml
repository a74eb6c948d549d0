# Goal: under load for as long as one likes, with failures throughout, nothing acknowledged is lost and all agree.
# Method: every minute the leader is killed, a follower loses its power, or the leader is cut off, in turn.
# --duration says how long: 60s, 10m, 24h. Source: requirements of the Raft log, "Run extended soak tests (24+ hours)".
title: Failures throughout a long load; nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 10s, every: 60s, fault: process_kill, on: primary, heal: 5s, params: {process: server}}
  - {at: 30s, every: 60s, fault: host_power_off, on: one-standby, heal: 5s}
  - {at: 45s, every: 60s, fault: net_partition, on: primary, heal: 5s, params: {kind: isolate}}
duration: 60s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
