# Goal: writes go on when replication to the synchronous standby is cut and another standby is healthy.
# Method: only replication is cut, so the standby keeps its member key. It also stays in pg_stat_replication until
# wal_sender_timeout, 60 s by default. Patroni keeps it as the synchronous standby, and every commit waits.
# This drill fails. With --set postgresql.parameters.wal_sender_timeout=5s it passes.
title: Replication to the synchronous standby is cut, while its Patroni still reaches etcd
cluster: {sync: on, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: sync-standby, heal: 30s, params: {kind: replication-only}}
duration: 46s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
