# Goal: each failover promotes the available node with the highest priority.
# Method: the standbys' priorities are the reverse of their list order. The primary is powered off. After it has
# rejoined, the new primary is powered off, and the original one must be promoted again. The 30 s downtime limit
# allows for Patroni's minimum leader lease of 20 s. The pause between the faults gives Patroni time to make the
# rejoined node a synchronous standby.
# Expected verdict: pass.
title: Check that two successive failovers follow the nodes' priorities
cluster:
  preset: pg_auto_failover
  profile: fast
  nodes:
    - {name: postgres-primary, address: 172.28.0.10, role: primary, priority: 100}
    - {name: postgres-replica1, address: 172.28.0.11, role: standby, priority: 80}
    - {name: postgres-replica2, address: 172.28.0.12, role: standby, priority: 90}
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: host_power_off, on: primary, heal: after_failover}
  - {at: 60s, fault: host_power_off, on: primary, heal: after_failover}
sequential: true
duration: 87s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, by_priority: true, outage_s: 30, leader_changes: 2}
