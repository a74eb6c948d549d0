# Goal: a subscriber server gets every acknowledged row, once and in order, across a restart, a switchover and a failover.
# Method: Patroni keeps the subscription's slot on the standbys. The subscription resumes a few seconds after the writers.
# The primary is shut down for the failover, so that no commit reaches the subscriber alone.
title: Keep a subscriber server up to date while the primary restarts and moves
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
