# Goal: acknowledged messages are on disk, so they survive a simultaneous power failure of all members.
# Method: each member has a dedicated disk. All members lose power and their unsynced writes at the same time, and boot
# 4 s later. With --set fsync=off, acknowledged messages are lost and the drill fails. Requires root.
# Expected verdict: pass.
# Source: ALICE (Pillai et al., OSDI 2014).
title: Cut the power to all raftlog members at once and check for data loss
cluster: {preset: raftlog, disks: on}
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 5s, fault: power_loss, on: all, heal: 4s}
duration: 18s
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 16s, replicas_equal: true}
