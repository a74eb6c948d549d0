# Goal: a manual failover with quorum commit loses no committed writes.
# Method: replication to a standby is blocked, and then a failover to that standby is requested. As Patroni documents, a
# manual failover skips the safety checks of an automatic one. The standby is promoted without the commits that the
# other standby confirmed.
# Expected verdict: fail (lost_writes).
title: Fail over manually to a lagging standby
cluster: {sync: quorum, profile: fast, postgresql: {parameters: {wal_sender_timeout: 5s}}}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-3, heal: 16s, params: {kind: replication-only}}
  - {at: 5s, action: failover, on: primary, params: {to: pg-node-3}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
