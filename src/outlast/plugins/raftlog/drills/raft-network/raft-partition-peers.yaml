# Goal: a leader that loses its peers stops acknowledging, and the others elect.
# Method: the leader is cut off from its peers, not from the clients, for 8 s.
# Source: requirements of the Raft log, network chaos, "Network Partition", on peer links.
title: Cut the leader off from its peers; nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 8s, params: {kind: isolate}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
