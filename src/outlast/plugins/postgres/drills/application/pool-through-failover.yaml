# Goal: applications behind a pool, PgBouncer in transaction mode, write again soon after a failover.
# Method: sixteen clients run transactions through the pool; the primary is shut down and started later.
# Source: requirement B15.
title: Transactions through PgBouncer while the primary is shut down
workload: {transactions: {clients: 16, rate: 200/s}}
route: pgbouncer
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
