# Goal: show that PostgreSQL can lose a write that it reported as committed, even with synchronous replication.
# Method: the WAL receivers are suspended, so commits block. The blocked statements are cancelled, and PostgreSQL
# returns success with a warning that they were committed only locally. The primary is then powered off, and a standby
# is promoted.
# Expected verdict: pass.
# Source: PostgreSQL manual, "Planning for High Availability".
title: Cancel commits that are waiting for a standby, then power off the primary
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: statement_cancel_in_sync_wait, on: primary, heal: 4s}
  - {at: 6s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
