# Goal: nothing acknowledged is lost while packets are 100 ms ± 20 late between the clients and the members.
# Method: the condition holds for 12 s on all links between the clients and the members.
# Source: requirements of the Raft log, network chaos, "Network Latency".
title: Packets between the clients and the members take 100 ms ± 20; nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 24, rate: 40/s}}
timeline:
  - {at: 3s, fault: net_jitter, on: all, heal: 12s, params: {delay_ms: 100, jitter_ms: 20, peers: clients}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
