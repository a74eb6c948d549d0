# Goal: the cluster becomes healthy again after a complete shutdown.
# Method: all cluster managers and servers are shut down cleanly, followed by the DCS. They are all started together 3
# s later. This repeats every 3 minutes, so --duration 30m runs ten cycles.
# Expected verdict: pass.
title: Shut down the entire cluster and start it again
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, every: 180s, fault: stop_all_start_all, on: all, heal: 3s}
duration: 60s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 55}
