# Goal: a primary that stalls like a paused virtual machine does not keep its role when it resumes.
# Method: all processes on the host are suspended and its packets are dropped until a standby has been promoted. It
# then resumes with its connections open, unaware of the failover.
# Expected verdict: pass.
title: Freeze the primary's host and resume it after the failover
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 5s, fault: host_frozen, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
