# Goal: with synchronous replication the power of the primary can go at any moment and nothing acknowledged is lost.
# Method: eight clients append at a steady rate; the primary's host loses power and gets it back once another
# node has taken over; then every node must hold the same rows. At 100 writes a second one is due every 10 ms,
# which is the resolution of the outage.
title: Cut the primary's power; nothing acknowledged may be lost
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 1s, fault: host_power_off, on: primary, heal: after_failover}
duration: 45s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, leader_changes: 1}
