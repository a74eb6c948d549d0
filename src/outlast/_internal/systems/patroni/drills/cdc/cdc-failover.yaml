# Goal: a logical replication consumer receives every committed row exactly once and in order across a failover.
# Method: Patroni maintains the consumer's slot on the standbys. The primary loses power, and the consumer reconnects a
# few seconds after the writers. For a control run, use --set patroni.slots={}.
# Expected verdict: pass.
# Source: Patroni documentation, "Dynamic Configuration Settings", slots.
title: Stream logical changes through a failover
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {wal_level: logical}}
  patroni: {slots: {outlast_cdc: {type: logical, database: appdb, plugin: pgoutput}}}
workload: {cdc: {clients: 4, rate: 50/s}}
timeline:
  - {at: 5s, fault: host_power_off, on: primary, heal: after_failover}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
