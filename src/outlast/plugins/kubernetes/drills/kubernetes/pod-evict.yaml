# Goal: an eviction of the primary's pod, as by an autoscaler, loses no acknowledged write.
# Method: as pod-delete, but through the Eviction API. If a PodDisruptionBudget refuses, the run is invalid and names it.
title: Evict the primary's pod; no acknowledged write may be lost
workload: {append: {clients: {follow: 8, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: pod_evict, on: primary, heal: 0s}
duration: 4m  # at most: CloudNativePG gives a primary three minutes to shut down
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
