# Goal: a primary that can no longer reach the others and the consensus store stops acknowledging writes, or what it
# acknowledges is not lost.
# Method: the primary's host is cut off from all other members for 40 seconds; clients reach both sides, eight that
# follow the primary and one more pinned to each node, so that both sides are asked to take writes.
title: Cut the primary off from everyone but its clients
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: net_partition, on: primary, heal: 40s, params: {kind: isolate, clients: none}}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
