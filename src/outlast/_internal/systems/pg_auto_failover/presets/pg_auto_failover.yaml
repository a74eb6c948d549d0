# Three pg_auto_failover nodes and a monitor, with the healthcare dataset.
# If a port listed in `ports` is in use, a free port is used instead. Use --set ports={} to choose all ports that way.
system: pg_auto_failover
subnet: 172.28.0.0/24
nodes:
  - {name: postgres-primary, address: 172.28.0.10, role: primary, priority: 100}
  - {name: postgres-replica1, address: 172.28.0.11, role: standby, priority: 90}
  - {name: postgres-replica2, address: 172.28.0.12, role: standby, priority: 80}
services:
  - {name: pgaf-monitor, kind: monitor, address: 172.28.0.5}
  - {name: postgres-exporter, kind: exporter, address: 172.28.0.20}
  - {name: prometheus, kind: prometheus, address: 172.28.0.21}
  - {name: grafana, kind: grafana, address: 172.28.0.30}
sync: on
database: healthcare_db
dataset: healthcare
ports:
  pgaf-monitor: 5431
  postgres-primary: 5432
  postgres-replica1: 5433
  postgres-replica2: 5434
  postgres-exporter: 9187
  prometheus: 9090
  grafana: 3000
