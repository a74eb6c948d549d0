# Goal: HAProxy routes clients to the new primary, and no transaction is partially applied.
# Method: each transaction inserts an appointment and its audit log entry. The primary is shut down and later
# restarted.
# Expected verdict: pass.
title: Shut down the primary while transactions run through HAProxy
cluster: {dataset: healthcare}
workload: {healthcare: {clients: 8, rate: 100/s}}
route: haproxy
timeline:
  - {at: 4s, fault: process_stop, on: primary, heal: 12s, params: {process: manager}}
duration: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
