# Goal: no acknowledged message is lost with 20% packet loss between members.
# Method: the packet loss is applied for 12 s to all links between members.
# Repeated elections can make all of that time one outage, so the limit allows for it.
# Expected verdict: pass.
title: Drop 20% of the packets between members
cluster: raftlog
workload: {log: {clients: 24, rate: 40/s}}
timeline:
  - {at: 3s, fault: net_loss, on: all, heal: 12s, params: {loss_percent: 20, peers: nodes}}
duration: 20s
checks: {acked_lost: 0, outage_s: 17s, replicas_equal: true}
