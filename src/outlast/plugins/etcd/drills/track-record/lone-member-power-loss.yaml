# Goal: what a member without peers has acknowledged is on its disk.
# Method: one member on a disk of its own loses its power again and again under load. etcd before 3.5.5 and 3.4.21 answers
# while it still writes its log, and most losses of power take acknowledged messages along. The control is an etcd with
# the fix, such as Debian's 3.4.23: --set etcd=machine. Needs root.
# Source: etcd#14370.
title: A member without peers loses its power; what it acknowledged is there
cluster: {preset: etcd, nodes: 1, disks: on}
workload: {log: {clients: 32, rate: 500/s, bytes: 1000}}
timeline:
  - {at: 3s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 6s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 9s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 12s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 15s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 18s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 21s, fault: power_loss, on: primary, heal: 0.5s}
  - {at: 24s, fault: power_loss, on: primary, heal: 0.5s}
duration: 27s
checks: {acked_lost: 0, replicas_equal: false}
