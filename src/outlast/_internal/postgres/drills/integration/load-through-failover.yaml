# Goal: at least 90% of transactions succeed, and none fails outside the outage.
# Method: 16 clients run transactions. The primary's cluster manager and server are shut down cleanly and later
# restarted.
# Expected verdict: pass.
title: Shut down the primary while 16 clients run transactions
workload: {transactions: {clients: 16, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, availability: 0.9, write_errors: 0, leader_changes: 1}
