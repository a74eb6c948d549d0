# Goal: retrying a commit with an unknown outcome does not store the order twice.
# Method: the synchronous standby stalls, so every client blocks in COMMIT. The sessions are then terminated. Each
# transaction is committed, but its client sees only a broken connection.
# Expected verdict: pass.
# Source: https://github.com/lib/pq/issues/939
title: Test client drivers when connections break during COMMIT
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
timeline:
  - {at: 2s, fault: walreceiver_block, on: sync-standby, heal: 4s}
  - {at: 4s, fault: backend_terminate, on: primary}
duration: 18s
checks: {acked_lost: 0, reconnect_s: 10}
