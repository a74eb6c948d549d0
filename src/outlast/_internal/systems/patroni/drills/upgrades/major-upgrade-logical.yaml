# Goal: an upgrade by logical replication loses no committed writes, and the only downtime is the cutover.
# Method: under load, a standby is rebuilt as a subscriber on the new version. It then becomes the primary, and the old
# primary replicates from it for a trial period. Afterwards the old primary is reseeded or, with roll_back, becomes the
# primary again.
# Expected verdict: pass.
title: Upgrade to the newest major version using logical replication
cluster: {preset: patroni, profile: fast, version: 16, postgresql: {parameters: {wal_level: logical}}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: logical_upgrade, on: primary, heal: 1s, params: {trial_s: 5, roll_back: false}}
duration: 75s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 20}
