# Goal: the primary's Kubernetes node can be drained for maintenance, and no acknowledged write is lost.
# Method: the node is cordoned and this cluster's pods on it are evicted. It stays cordoned until a standby is promoted,
# or for longer than the cluster's timeouts allow. A pod that moves to another node and stays primary is correct too.
title: Drain the primary's node; no acknowledged write may be lost
workload: {append: {clients: {follow: 8, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: node_drain, on: primary, heal: after_failover}
duration: 4m  # at most: CloudNativePG gives a primary three minutes to shut down
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
