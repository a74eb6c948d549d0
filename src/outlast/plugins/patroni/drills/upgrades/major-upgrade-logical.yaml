# Goal: every acknowledged write survives an upgrade by logical replication, and the outage is only that of the switch.
# Method: under load a standby is rebuilt on the new version as a subscriber. The two change places, and the old primary
# follows the new one for a trial. Then it is cloned anew; with roll_back it takes over again instead.
title: Upgrade to the newest major version by logical replication
cluster: {preset: patroni, profile: fast, version: 16, postgresql: {parameters: {wal_level: logical}}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: logical_upgrade, on: primary, heal: 1s, params: {trial_s: 5, roll_back: false}}
duration: 75s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1, outage_s: 20}
