# Goal: a backup and the archive of WAL bring back what replication cannot: all that was acknowledged before a mistake.
# Method: rows are appended all the time; a backup is made, somebody deletes every row on the primary, and all standbys
# follow at once. A server apart is then restored to the instant before and compared with the history: every write that
# was acknowledged by then is there, and none that was sent later. Source: requirement B17.
title: All rows are deleted by mistake; a restore brings back every one acknowledged before, and none of later
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 14s, action: mistake, on: primary}
duration: 18s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true}
