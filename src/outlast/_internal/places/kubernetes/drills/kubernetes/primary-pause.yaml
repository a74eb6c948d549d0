# Goal: a hung primary is replaced or restarted, and no committed write is lost when it resumes.
# Method: send SIGSTOP to PostgreSQL in the primary's pod while its cluster manager keeps running. PostgreSQL resumes
# when a standby is promoted or the cluster's failover timeouts have passed. One client stays connected to each pod.
# Expected verdict: pass. With CloudNativePG 1.30.0 it fails, because the hung primary keeps its lease.
title: Pause PostgreSQL on the primary and check that no committed write is lost
workload: {append: {clients: {follow: 8, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: process_pause, on: primary, heal: after_failover, params: {process: postgres}}
duration: 120s
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
