# Goal: a one-way partition of the primary causes no split brain and no data loss.
# Method: for 40 s, all packets from the primary to the other members and the DCS are dropped. Clients can still reach
# every node, and one extra client is pinned to each node.
# Expected verdict: pass.
title: Drop the primary's outgoing traffic to the rest of the cluster
cluster: {sync: on, watchdog: on}
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: net_partition, on: primary, heal: 40s, params: {kind: one-way-out, clients: none}}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
