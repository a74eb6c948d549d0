# Goal: no committed write is lost when the preferred failover candidate is behind another standby.
# Method: the higher-priority standby is partitioned from the primary, so it misses WAL that the other standby
# confirmed. The primary is then powered off. The 30 s downtime limit suits every cluster manager: if the lagging
# standby is synchronous, the outage starts with the partition, and Patroni's leader lease alone lasts 20 s.
# Expected verdict: pass. In some runs, pg_auto_failover promotes both standbys, and the drill fails: its monitor
# chooses again if the candidate fails a health check while it restarts to fetch the missing WAL.
title: Power off the primary while the highest-priority standby is lagging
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
