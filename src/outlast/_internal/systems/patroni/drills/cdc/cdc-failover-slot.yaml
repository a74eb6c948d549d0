# Goal: a logical subscriber receives every commit that survives a failover, and none that the failover discards.
# Method: replication to the standbys is blocked, and then the primary loses power. PostgreSQL synchronizes the failover
# slot to the standbys, and synchronized_standby_slots delays changes until the standbys have received them. Requires
# PostgreSQL 17.
# Expected verdict: pass.
# Source: PostgreSQL manual, "Logical Replication Failover".
title: Test a failover slot when the primary fails with unreplicated WAL
cluster:
  preset: patroni
  profile: fast
  postgresql:
    parameters:
      {wal_level: logical, hot_standby_feedback: "on", sync_replication_slots: "on", synchronized_standby_slots: others}
workload: {cdc: {clients: 4, rate: 50/s, subscriber: 1, failover: 1, restart_s: 3}}
timeline:
  - {at: 4s, fault: net_partition, on: primary, heal: 4s, params: {kind: replication-only}}
  - {at: 6s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 30}
