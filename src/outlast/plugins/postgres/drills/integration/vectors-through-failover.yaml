# Goal: vectors, and the index that finds their neighbours, outlive the primary: on every node.
# Method: clients store embeddings of 1,536 numbers and look for neighbours; the primary's host loses its power.
# Source: requirement C4.
title: Vectors are stored and found through the loss of the primary
workload: {vectors: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary, heal: after_failover}
duration: 32s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
