# Goal: a primary whose disk answers late is late itself, and nothing worse: nobody takes over, nothing is lost.
# Method: the kernel lets 20 writes a second through to the primary's disk for 15 s (root only); each commit waits for one.
title: Slow the primary's disk down; commits wait, and nothing acknowledged may be lost
cluster: {disks: on}
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: disk_slow, on: primary, params: {write_iops: 20}, heal: 15s}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 5}
