# Goal: what was acknowledged is on stable storage, on every node: all may lose their power at the same moment.
# Method: each node has a disk of its own (root only). All disks and hosts stop at once; what was not fsynced is gone;
# they boot again. `--set fsync=off` shows what that costs.
title: Cut the power of all nodes at once, with all that was not fsynced
cluster: {disks: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 5s, fault: power_loss, on: all, heal: 2s}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 38}
