# Goal: a rolling upgrade of Patroni and PostgreSQL costs no more than a switchover.
# Method: the cluster starts on the builds that --bin names. Each standby is restarted on the installed programs, and
# then the primary, after a switchover.
title: Upgrade Patroni and PostgreSQL node by node
cluster: {preset: patroni, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: minor_upgrade, on: primary, heal: 1s}
duration: 50s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 10}
