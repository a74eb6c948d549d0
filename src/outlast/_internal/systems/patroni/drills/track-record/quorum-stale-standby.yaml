# Goal: quorum commit loses no committed writes when both standbys and then the primary fail in turn.
# Method: replication to one standby is blocked. That standby stays in pg_stat_replication until wal_sender_timeout,
# while the other standby confirms the commits. When the healthy standby is stopped, Patroni 4 shrinks the quorum to
# the stale standby without waiting for it to catch up. The primary then loses power, and the stale standby is promoted
# without any other vote.
# Expected verdict: pass. Patroni 4 loses writes even with a watchdog, unless you add --set sync=on.
title: Power off the primary when only a lagging standby is left (quorum commit)
cluster: {sync: quorum, profile: fast, watchdog: on}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: pg-node-2, heal: 14s, params: {kind: replication-only}}
  - {at: 7s, fault: process_stop, on: pg-node-3, heal: 33s, params: {process: manager}}
  - {at: 14s, fault: host_power_off, on: primary, heal: 26s}
duration: 44s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60}
