# Goal: a primary that hears the others and the consensus store but is not heard by them does not go on as primary.
# Method: for 40 seconds no packet of the primary's host reaches another member, in one direction only; clients reach
# everyone, one more of them pinned to each node.
title: The primary hears everyone and nobody hears the primary
cluster: {sync: on, watchdog: on}
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: net_partition, on: primary, heal: 40s, params: {kind: one-way-out, clients: none}}
duration: 55s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
