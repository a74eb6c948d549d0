# Goal: a restart of the primary is brief, even if one standby is unreachable.
# Method: a standby is partitioned, and then the primary is restarted. The shutdown rejects clients immediately, but
# waits up to wal_sender_timeout for every standby to confirm the final WAL. Patroni holds the leader key throughout.
# Expected verdict: fail (outage). It passes with --set postgresql.parameters.wal_sender_timeout=5s.
title: Restart the primary while one standby is unreachable
cluster: {sync: off, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, fault: net_partition, on: one-standby, heal: 25s, params: {kind: replication-only}}
  - {at: 4s, action: restart, on: primary}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
