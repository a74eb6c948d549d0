# Goal: a manual failover under quorum commit loses no acknowledged write.
# Method: replication to a standby is cut, and a failover to it is requested. A manual failover skips the checks that
# protect an automatic one, as Patroni documents. The standby is promoted without the commits that the other one confirmed.
# This drill fails.
title: A manual failover names a standby that has fallen behind
cluster: {sync: quorum, profile: fast, postgresql: {parameters: {wal_sender_timeout: 5s}}}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-3, heal: 16s, params: {kind: replication-only}}
  - {at: 5s, action: failover, on: primary, params: {to: pg-node-3}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
