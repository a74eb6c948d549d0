# Goal: the standby that a person has put first is the one that takes over, and the next one after it.
# Method: the nodes' priorities are against their order. The primary's host loses its power, and once it is back and
# the cluster has settled, so does that of the node that took over: the first primary, with the highest priority, leads
# again. The limit is what any manager needs with its fastest legal time-outs: Patroni's lease alone lasts 20 s. It makes
# the node that came back the synchronous standby in two steps, between which nobody may be promoted: hence the pause.
title: Priorities decide who is promoted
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
  - {at: 45s, fault: host_power_off, on: primary, heal: after_failover}
duration: 72s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, by_priority: true, outage_s: 30, leader_changes: 2}
