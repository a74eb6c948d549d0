# Goal: a primary whose disk is full may stop taking writes, but loses none that it acknowledged, and comes back.
# Method: one file takes all room on the disk that holds data and WAL until the drill's end (root only).
title: Fill the disk of the primary; nothing acknowledged may be lost
cluster: {disks: on}
workload: {append: {clients: 8, rate: 1000/s}}
timeline:
  - {at: 4s, fault: disk_full, on: primary, heal: 20s}
duration: 50s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 48}
