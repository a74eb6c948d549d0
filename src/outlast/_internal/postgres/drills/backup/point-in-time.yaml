# Goal: a backup and the WAL archive recover every write committed before an accidental deletion.
# Method: take a backup under load, then delete every row on the primary. A separate server is restored to just before
# the deletion. It must contain every write committed by then, and no later write.
# Expected verdict: pass.
title: Simulate an accidental deletion of all rows, then recover them with a point-in-time restore
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 14s, action: mistake, on: primary}
duration: 18s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true}
