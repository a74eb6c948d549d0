# Goal: a partitioned follower does not block writes.
# Method: one follower is partitioned from its peers and from the clients for 8 s. The majority must keep accepting
# writes.
# Expected verdict: pass.
title: Partition one follower and check that writes continue
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: net_partition, on: one-standby, heal: 8s, params: {kind: isolate, clients: cut}}
duration: 18s
until: recovered
checks: {acked_lost: 0, outage_s: 2s, rejoin_s: 5s, replicas_equal: true}
