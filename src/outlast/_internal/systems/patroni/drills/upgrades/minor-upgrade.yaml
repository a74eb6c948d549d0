# Goal: a rolling upgrade of Patroni and PostgreSQL causes no more downtime than a switchover.
# Method: the cluster starts with the binaries specified by --bin. Each standby is restarted with the installed
# binaries. The primary is upgraded last, after a switchover.
# Expected verdict: pass.
title: Perform a rolling upgrade of Patroni and PostgreSQL
cluster: {preset: patroni, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: minor_upgrade, on: primary, heal: 1s}
duration: 50s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 10}
