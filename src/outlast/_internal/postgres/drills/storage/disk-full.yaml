# Goal: a primary with a full disk may reject writes, but it must recover without losing committed writes.
# Method: a file fills the disk that holds data and WAL for 20 s (requires root).
# Expected verdict: pass.
title: Fill the primary's disk and check for data loss
cluster: {disks: on}
workload: {append: {clients: 8, rate: 1000/s}}
timeline:
  - {at: 4s, fault: disk_full, on: primary, heal: 20s}
duration: 50s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 48}
