# Goal: a standby is promoted even though the failed primary had written unreplicated WAL.
# Method: replication is blocked under load. The primary keeps writing WAL while its commits wait, and Patroni
# publishes its WAL position. The primary is powered off before the standbys receive that WAL, and stays off.
# Expected verdict: pass. The limit is the 6 s for which commits wait, plus a failover's 26 s.
# Source: patroni#3703. With maximum_lag_on_failover=0, no standby ever becomes eligible for promotion.
title: Power off the primary before any standby has received its latest WAL
cluster: {sync: strict, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 7s, params: {kind: replication-only}}
  - {at: 10s, fault: host_power_off, on: primary, heal: end}
duration: 55s
recovery: 40s
checks: {acked_lost: 0, two_writers_s: 0, outage_s: 32, leader_changes: 1}
