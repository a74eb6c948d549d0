# Goal: no committed write is lost when the primary's pod is replaced while its server may still be running.
# Method: the same as pod-delete, but without a grace period, like kubectl delete pod --force --grace-period=0.
# Expected verdict: pass.
title: Force-delete the primary's pod and check that no committed write is lost
workload: {append: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: pod_delete, on: primary, heal: 0s, params: {force: true}}
duration: 90s
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
