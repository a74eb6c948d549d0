# Goal: no committed write is lost when the primary's pod is evicted, for example by an autoscaler.
# Method: the same as pod-delete, but through the Eviction API. If a PodDisruptionBudget never allows the eviction,
# the drill is refused before it starts, and a suite skips it.
# Expected verdict: pass.
title: Evict the primary's pod and check that no committed write is lost
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: pod_evict, on: primary, heal: 0s}
duration: 4m  # maximum duration; CloudNativePG gives a primary three minutes to shut down
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
