# Goal: a former primary whose machine starts PostgreSQL at boot acknowledges no write beside its successor.
# Method: the primary's host is off until after the failover, and comes back as a primary. Fencing is configured, but it
# is synchronous replication that holds its commits back. An operator takes the node back 10 s later.
# Source: EnterpriseDB/repmgr issue 766.
title: Boot a former primary that starts PostgreSQL by itself
cluster:
  preset: repmgr
  profile: fast
  sync: on
  repmgr: {rejoin_delay: 10, child_nodes_disconnect_command: fence}
workload: {append: {clients: {follow: 4, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
