# Six Patroni nodes: one primary, two standbys and three read-only replicas. The 30-minute soak uses this cluster.
# If a port listed in `ports` is in use, a free port is used instead. Use --set ports={} to choose all ports that way.
system: patroni
nodes:
  - {name: pg-node-1, role: primary}
  - {name: pg-node-2, role: standby}
  - {name: pg-node-3, role: standby}
  - {name: pg-node-4, role: read-only}
  - {name: pg-node-5, role: read-only}
  - {name: pg-node-6, role: read-only}
dcs: [etcd-primary]
sync: on
ports:
  pg-node-1: 5432
  pg-node-2: 5433
  pg-node-3: 5434
  pg-node-4: 5440
  pg-node-5: 5441
  pg-node-6: 5442
