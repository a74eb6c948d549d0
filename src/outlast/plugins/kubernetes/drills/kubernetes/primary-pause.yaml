# Goal: a primary whose server hangs is replaced or restarted, and acknowledges nothing that is lost when it resumes.
# Method: PostgreSQL in the primary's pod gets SIGSTOP while its manager keeps running. It resumes once a standby is
# promoted, or after longer than the cluster's timeouts allow. One client stays connected to each pod.
title: Pause PostgreSQL on the primary; no acknowledged write may be lost
workload: {append: {clients: {follow: 8, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: process_pause, on: primary, heal: after_failover, params: {process: postgres}}
duration: 120s
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
