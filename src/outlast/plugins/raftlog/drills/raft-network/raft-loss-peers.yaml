# Goal: nothing acknowledged is lost while packets are lost in one case of five between the members.
# Method: the condition holds for 12 s on all links between the members.
# Source: requirements of the Raft log, network chaos, "Packet Loss".
title: One packet in five between the members is lost; nothing acknowledged is
cluster: raftlog
workload: {log: {clients: 24, rate: 40/s}}
timeline:
  - {at: 3s, fault: net_loss, on: all, heal: 12s, params: {loss_percent: 20, peers: nodes}}
duration: 20s
checks: {acked_lost: 0, outage_s: 10s, replicas_equal: true}
