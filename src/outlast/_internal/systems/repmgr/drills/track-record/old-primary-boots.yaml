# Goal: a former primary that starts PostgreSQL at boot acknowledges no writes after a failover.
# Method: the primary's host stays off until after the failover, and then boots as a primary. Fencing is configured but
# does not trigger, so only synchronous replication blocks its commits. The node is rejoined as a standby 10 s later.
# Expected verdict: pass.
# Source: EnterpriseDB/repmgr issue 766.
title: Reboot a former primary that starts PostgreSQL automatically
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
