# Goal: a logical replication consumer receives every committed row exactly once and in order across a switchover.
# Method: Patroni maintains the consumer's slot on the standbys, and performs a switchover under load.
# Expected verdict: pass.
title: Stream logical changes through a switchover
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
