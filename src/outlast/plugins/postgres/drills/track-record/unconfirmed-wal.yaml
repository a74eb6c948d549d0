# Goal: another leads after the loss of a primary that had written WAL which no standby confirmed.
# Method: replication is cut under load. The primary goes on writing WAL, its commits wait, and Patroni publishes its
# position. Before the standbys have that WAL, the primary's host dies until the end of the load.
# Source: patroni#3703. With maximum_lag_on_failover=0 every standby lags behind that position for ever.
title: Another leads after the loss of a primary whose last WAL nobody had confirmed
cluster: {sync: strict, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 7s, params: {kind: replication-only}}
  - {at: 10s, fault: host_power_off, on: primary, heal: end}
duration: 55s
recovery: 40s
checks: {acked_lost: 0, two_writers_s: 0, outage_s: 30, leader_changes: 1}
