# Goal: the primary's Kubernetes node can be drained for maintenance without losing a committed write.
# Method: cordon the node and evict this cluster's pods from it. The node stays cordoned until a standby is promoted,
# or until the cluster's failover timeouts have passed. The pod may also move to another node and remain the primary.
# Expected verdict: pass.
title: Drain the primary's node and check that no committed write is lost
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: node_drain, on: primary, heal: after_failover}
duration: 4m  # maximum duration; CloudNativePG gives a primary three minutes to shut down
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
