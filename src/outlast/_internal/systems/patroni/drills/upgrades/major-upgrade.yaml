# Goal: pg_upgrade loses no committed writes, and the standbys resume replication on the new version.
# Method: under load, all nodes are stopped, the primary's data directory is upgraded, and the standbys are reseeded.
# Expected verdict: pass.
title: Upgrade to the newest major version with pg_upgrade
cluster: {preset: patroni, profile: fast, version: 16}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: major_upgrade, on: primary, heal: 1s, params: {roll_back: false}}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30}
