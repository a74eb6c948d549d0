# Goal: a cluster that was stopped as a whole comes back as a whole.
# Method: all managers and servers are ended in order, then the DCS; three seconds later all are started together,
# and again every three minutes: --duration 30m makes ten rounds. Source: requirement A16.
title: Stop everything, start everything
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, every: 180s, fault: stop_all_start_all, on: all, heal: 3s}
duration: 60s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 55}
