# Goal: no acknowledged message is lost with 100 ± 20 ms of latency between members.
# Method: the latency is applied for 12 s to all links between members.
# Expected verdict: pass.
title: Add 100 ± 20 ms of latency between members
cluster: raftlog
workload: {log: {clients: 24, rate: 40/s}}
timeline:
  - {at: 3s, fault: net_jitter, on: all, heal: 12s, params: {delay_ms: 100, jitter_ms: 20, peers: nodes}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
