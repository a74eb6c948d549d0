# Goal: every write that a single-member etcd cluster acknowledges is on disk.
# Method: the member runs on a dedicated disk and loses power repeatedly under load. etcd before 3.4.21 and 3.5.5
# responds before it has synced its WAL, so most power failures lose acknowledged writes. For a control run, use --set
# etcd=machine with a patched etcd, such as Debian's 3.4.23. Requires root.
# Expected verdict: fail (lost_writes or log_order).
# Source: etcd#14370.
title: Repeatedly cut the power to a single-member etcd cluster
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
