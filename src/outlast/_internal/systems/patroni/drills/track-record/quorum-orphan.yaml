# Goal: quorum commit loses no committed writes when Patroni dies on the primary and one standby cannot reach etcd.
# Method: Patroni on the primary is killed with SIGKILL, and PostgreSQL keeps running. Before the leader key expires,
# one standby is partitioned from etcd. That standby responds to the other standby's status request, which allows the
# promotion, but it also keeps confirming the old primary's commits. The load is deliberately light, because no
# standby is promoted if a write arrives while the two compare their WAL positions.
# Expected verdict: fail (lost_writes, split_brain, replicas_equal, outage or recovery), or pass if it misses the race.
# It passes with --set watchdog=on.
title: Kill Patroni on the primary, then partition a standby from etcd (quorum commit)
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 2/s}}
timeline:
  - {at: 2s, fault: process_kill, on: primary, heal: 34s, params: {process: manager}}
  - {at: 15s, fault: net_partition, on: pg-node-2, heal: 21s, params: {kind: dcs-only}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
