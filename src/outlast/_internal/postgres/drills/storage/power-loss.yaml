# Goal: committed writes survive a simultaneous power failure on all nodes.
# Method: each node has a dedicated disk (requires root). All hosts are powered off at once, lose any data that was
# not fsynced, and boot again. Use --set fsync=off to see the resulting data loss.
# Expected verdict: pass.
title: Power off all nodes at once, discarding writes that were not fsynced
cluster: {disks: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 5s, fault: power_loss, on: all, heal: 2s}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 38}
