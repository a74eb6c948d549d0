# Goal: detect an unrestorable backup before it is needed.
# Method: the same as point-in-time, but one WAL segment written between the backup and the accidental deletion is
# removed from the archive. Neither PostgreSQL nor monitoring notices.
# Expected verdict: fail (restorable). Recovery cannot continue past the gap.
title: Delete a segment from the WAL archive, then try to restore (expected to fail)
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 10s, fault: archive_lost, on: primary}
  - {at: 14s, action: mistake, on: primary}
duration: 18s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true}
