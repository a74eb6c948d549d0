# Goal: drivers detect a primary that fails without closing its connections.
# Method: the primary's host is powered off and stays off, so waiting clients never receive a TCP reset.
# Expected verdict: pass.
title: Test client drivers while the primary is powered off
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
