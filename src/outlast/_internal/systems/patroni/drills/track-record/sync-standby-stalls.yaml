# Goal: writes continue when replication to the synchronous standby is blocked and another standby is healthy.
# Method: only replication is blocked, so the standby keeps its member key. It also stays in pg_stat_replication until
# wal_sender_timeout (60 s by default). Patroni keeps it as the synchronous standby, so every commit waits.
# Expected verdict: fail (outage). It passes with --set postgresql.parameters.wal_sender_timeout=5s.
title: Block replication to the synchronous standby while it can still reach etcd
cluster: {sync: on, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: sync-standby, heal: 30s, params: {kind: replication-only}}
duration: 46s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
