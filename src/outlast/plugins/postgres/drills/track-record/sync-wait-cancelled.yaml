# Goal: find the write that PostgreSQL reports as done and then loses, with synchronous replication on.
# Method: the standbys' receivers hang, so commits wait; somebody cancels the waiting statements. The server warns that
# the transaction is committed locally only, and reports success. Then the primary's power goes and a standby takes over.
# Source: PostgreSQL manual, "Planning for High Availability".
title: Cancel commits that wait for their standby, then lose the primary
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: statement_cancel_in_sync_wait, on: primary, heal: 4s}
  - {at: 6s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
