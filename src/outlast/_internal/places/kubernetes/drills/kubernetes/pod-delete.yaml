# Goal: the primary's pod can be deleted at any time without losing a committed write.
# Method: four clients write through the Service, and one more stays connected to each pod. The primary's pod is
# deleted with its grace period. Either a standby is promoted or the new pod becomes the primary; both are correct.
# Expected verdict: pass.
title: Delete the primary's pod and check that no committed write is lost
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: pod_delete, on: primary, heal: 0s}
duration: 4m  # maximum duration; CloudNativePG gives a primary three minutes to shut down
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
