# Goal: no connection pool stays connected to the demoted node.
# Method: after a switchover, the old primary restarts as a standby, which still passes a pool's health check.
# Expected verdict: pass.
# Source: https://github.com/brettwooldridge/HikariCP/issues/1802
title: Test client drivers during a planned switchover
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 3s, action: switchover, on: primary}
duration: 38s
checks: {acked_lost: 0, reconnect_s: 10, leader_changes: 1}
