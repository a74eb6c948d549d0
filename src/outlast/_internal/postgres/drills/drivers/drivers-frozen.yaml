# Goal: drivers recover from a primary that stalls and later resumes with their connections still open.
# Method: the primary's host is frozen until a standby has been promoted.
# Expected verdict: pass.
title: Test client drivers while the primary freezes and later resumes
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: host_frozen, on: primary, heal: after_failover}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
