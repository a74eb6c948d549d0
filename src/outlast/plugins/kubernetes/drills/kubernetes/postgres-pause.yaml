# Goal: a primary whose server hangs, while its pod and its manager go on, loses no acknowledged write.
# Method: all of PostgreSQL's processes are stopped for 15 seconds. Whether the manager waits or fails over is its own
# choice; both are correct.
title: Pause the primary's PostgreSQL; no acknowledged write may be lost
workload: {append: {clients: {follow: 8, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: process_pause, on: primary, heal: 15s, params: {process: postgres}}
duration: 90s
until: recovered
recovery: 90s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
