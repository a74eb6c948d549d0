# Goal: with synchronous replication, a power failure on the primary loses no committed write.
# Method: 8 clients insert rows. The primary's host is powered off, and powered on again after the failover. All nodes
# must then contain the same rows. At 100 writes per second, downtime is measured to within 10 ms.
# Expected verdict: pass.
title: Power off the primary and check that it fails over without data loss
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 1s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
