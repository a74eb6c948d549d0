# Goal: drivers notice a primary that vanishes without closing its connections.
# Method: its host loses power and stays off, so no TCP reset ever wakes a waiting client.
title: Drivers while the primary loses power and stays off
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary}
duration: 45s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
