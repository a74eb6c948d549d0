# Goal: no acknowledged message is lost when connection closes between clients and members are delayed by 5 s.
# Method: the delay is applied for 12 s to all links between clients and members. The leader is killed during that time
# to force connections to close.
# Expected verdict: pass.
title: Delay TCP connection closes between clients and members by 5 s
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 3s, fault: net_slow_close, on: all, heal: 12s, params: {delay_ms: 5000, peers: clients}}
  - {at: 6s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
