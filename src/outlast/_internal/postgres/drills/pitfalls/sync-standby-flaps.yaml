# Goal: commits do not stall while a synchronous standby keeps disconnecting.
# Method: its replication traffic is blocked three times for 5 s, which is much less than wal_sender_timeout. With
# sync=quorum, the other standby confirms the commits instead.
# Expected verdict: pass.
title: Repeatedly disconnect a synchronous standby
cluster:
  preset: patroni
  profile: fast
  sync: quorum
  nodes: [pg-node-1, {name: pg-node-2, priority: 2}, {name: pg-node-3, priority: 1}]
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, every: 9s, fault: net_partition, on: pg-node-2, heal: 5s, params: {kind: replication-only}}
duration: 28s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 3}
