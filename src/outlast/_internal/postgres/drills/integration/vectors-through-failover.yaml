# Goal: vectors and their nearest-neighbour index survive a failover on every node.
# Method: clients insert 1,536-dimension embeddings and run nearest-neighbour searches. The primary's host is powered
# off.
# Expected verdict: pass. On Patroni, use --profile fast: its default ttl of 30 s leaves no margin.
title: Power off the primary during pgvector inserts and searches
workload: {vectors: {clients: 4, rate: 40/s}}
timeline:
  - {at: 3s, fault: host_power_off, on: primary, heal: after_failover}
duration: 32s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 30, leader_changes: 1}
