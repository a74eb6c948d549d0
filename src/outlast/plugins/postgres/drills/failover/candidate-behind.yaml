# Goal: a standby that is put first and lags behind gets what it lacks from another before it leads, and nothing is lost.
# Method: the standby with the higher priority is cut off from the primary alone, so that it lacks what the other one has
# and has confirmed. Then the primary's host loses its power. The limit is any manager's: where the standby that is put
# first is the one that commits wait for, the outage begins with the cut, and Patroni's lease alone lasts 20 s.
title: The first candidate lacks acknowledged writes
cluster:
  preset: pg_auto_failover
  profile: fast
  nodes:
    - {name: postgres-primary, address: 172.28.0.10, role: primary, priority: 100}
    - {name: postgres-replica1, address: 172.28.0.11, role: standby, priority: 80}
    - {name: postgres-replica2, address: 172.28.0.12, role: standby, priority: 90}
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 4s, fault: net_blackhole, on: postgres-replica2, heal: 10s, params: {peers: postgres-primary, direction: both}}
  - {at: 6s, fault: host_power_off, on: primary, heal: after_failover}
duration: 40s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, by_priority: true, outage_s: 30, leader_changes: 1}
