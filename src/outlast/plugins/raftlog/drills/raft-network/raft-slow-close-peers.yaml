# Goal: nothing acknowledged is lost while connections' ends are heard 5 s late between the members.
# Method: the condition holds for 12 s on all links between the members; the leader is killed meanwhile, so that connections do end.
# Source: requirements of the Raft log, network chaos, "Slow Close".
title: Closes between the members are heard 5 s late; nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 3s, fault: net_slow_close, on: all, heal: 12s, params: {delay_ms: 5000, peers: nodes}}
  - {at: 6s, fault: process_kill, on: primary, heal: 3s, params: {process: server}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
