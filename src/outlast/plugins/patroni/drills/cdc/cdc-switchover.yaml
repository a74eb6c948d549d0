# Goal: a consumer of logical replication gets every acknowledged row, once and in order, across a switchover.
# Method: Patroni keeps the consumer's slot on the standbys, and moves the primary under load.
title: Stream changes through a switchover
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {wal_level: logical}}
  patroni: {slots: {outlast_cdc: {type: logical, database: appdb, plugin: pgoutput}}}
workload: {cdc: {clients: 4, rate: 50/s}}
timeline:
  - {at: 5s, action: switchover}
duration: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
