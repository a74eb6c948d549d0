# Goal: a slow disk delays commits, but causes no long outage and no data loss.
# Method: the primary's disk is limited to 20 writes per second for 15 s (requires root).
# Expected verdict: pass.
title: Throttle the primary's disk and check for downtime and data loss
cluster: {disks: on}
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: disk_slow, on: primary, params: {write_iops: 20}, heal: 15s}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 5}
