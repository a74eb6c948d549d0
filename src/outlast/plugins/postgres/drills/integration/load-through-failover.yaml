# Goal: applications under parallel load notice the stop of the primary as one short pause: nine in ten of their
# transactions succeed while it happens, and none fails outside the outage.
# Method: sixteen clients run transactions; the primary's manager and server are stopped in order, as a machine is that
# shuts down, and started again later. Source: requirement C4, whose own tests never fail a node; this does.
title: Sixteen clients write while the primary is shut down
workload: {transactions: {clients: 16, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 40s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, availability: 0.9, write_errors: 0, leader_changes: 1}
