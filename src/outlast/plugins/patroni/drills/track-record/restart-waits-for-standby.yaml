# Goal: a restart of the primary is brief, even if one standby cannot be reached.
# Method: a standby is cut off, and then the primary is restarted. Its shutdown refuses clients at once, but waits for
# every standby to confirm the last WAL, until wal_sender_timeout. Patroni keeps the leader key all the while.
# This drill fails. With --set postgresql.parameters.wal_sender_timeout=5s it passes.
title: One standby is cut off, then the primary is restarted
cluster: {sync: off, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: one-standby, heal: 25s, params: {kind: replication-only}}
  - {at: 4s, action: restart, on: primary}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
