# Goal: no acknowledged message is lost when clients cannot reach the leader.
# Method: the leader is partitioned from the clients for 6 s. It can still reach its peers, so it remains the leader.
# Expected verdict: pass.
title: Partition the leader from the clients
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_blackhole, on: primary, heal: 6s, params: {peers: clients}}
duration: 20s
checks: {acked_lost: 0, outage_s: 15s, replicas_equal: true}
