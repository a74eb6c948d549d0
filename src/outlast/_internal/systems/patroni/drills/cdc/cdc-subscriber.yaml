# Goal: a logical subscriber receives every committed row exactly once and in order across a restart, a switchover and a
# failover.
# Method: Patroni maintains the subscription's slot on the standbys. The subscription reconnects a few seconds after the
# writers. The failover follows a clean shutdown, so every commit that reaches the subscriber also reaches a standby.
# Expected verdict: pass.
title: Replicate to a logical subscriber through a restart, a switchover and a failover
cluster:
  preset: patroni
  profile: fast
  postgresql: {parameters: {wal_level: logical}}
  patroni: {slots: {outlast_cdc: {type: logical, database: appdb, plugin: pgoutput}}}
workload: {cdc: {clients: 4, rate: 50/s, subscriber: 1, restart_s: 3}}
timeline:
  - {at: 3s, action: restart, on: primary}
  - {at: 14s, action: switchover}
  - {at: 32s, fault: process_stop, on: primary, heal: after_failover, params: {process: manager}}
duration: 48s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 2}
