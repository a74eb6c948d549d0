# Goal: a primary whose postmaster alone dies is repaired in place or replaced, and nothing acknowledged is lost.
# Method: eight clients append at a steady rate; the primary's postmaster gets SIGKILL while its manager lives on.
title: Kill the primary's postmaster; nothing acknowledged may be lost
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 3s, fault: process_kill, on: primary, params: {process: postgres}}
duration: 15s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
