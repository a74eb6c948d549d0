# Goal: an isolated primary causes no split brain and no data loss.
# Method: the primary is partitioned from all other members and the DCS for 40 s. Eight clients follow the primary,
# and one extra client is pinned to each node, so both sides of the partition receive writes.
# Expected verdict: pass.
title: Partition the primary from the cluster while clients can still reach it
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: net_partition, on: primary, heal: 40s, params: {kind: isolate, clients: none}}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
