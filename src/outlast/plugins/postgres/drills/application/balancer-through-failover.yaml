# Goal: applications behind HAProxy, amid transactions of two statements, are led to the new primary; no half of a
# transaction stays. Method: appointments with their lines in the audit log; the primary is shut down and started later.
# Source: requirement B15.
title: Transactions behind HAProxy while the primary is shut down
cluster: {dataset: healthcare}
workload: {healthcare: {clients: 8, rate: 100/s}}
route: haproxy
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
