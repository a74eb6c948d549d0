# Goal: what was acknowledged is on disks, not in the memory of machines: all may lose their power at once.
# Method: each member on a disk of its own; all of them lose their power, and every write that was not synced, in one
# moment, and boot 4 s later. With --set fsync=off acknowledged messages are lost, and found to be. Needs root.
# Source: requirements of the Raft log, recovery suite, "WAL recovery"; ALICE (Pillai et al., OSDI 2014).
title: Cut the power of all members and their disks at once; every acknowledged message is back
cluster: {preset: raftlog, disks: on}
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 5s, fault: power_loss, on: all, heal: 4s}
duration: 18s
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 16s, replicas_equal: true}
