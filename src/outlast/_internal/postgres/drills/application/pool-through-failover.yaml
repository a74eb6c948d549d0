# Goal: clients of PgBouncer in transaction mode can write again soon after a failover.
# Method: 16 clients run transactions through the pooler. The primary is shut down and later restarted.
# Expected verdict: pass.
title: Shut down the primary while transactions run through PgBouncer
workload: {transactions: {clients: 16, rate: 200/s}}
route: pgbouncer
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
