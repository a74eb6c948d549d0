# Goal: the loss of the primary's machine costs clients half a minute at most and not one acknowledged write, and the
# old primary is a standby again soon after it is back.
# Method: eight clients append; the primary's host loses its power and gets it back once another node has taken over.
# Source: requirement C8.
title: Cut the primary's power under load; half a minute, nothing lost, and it comes back as a standby
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary, heal: after_failover}
duration: 32s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, rejoin_s: 60, leader_changes: 1}
