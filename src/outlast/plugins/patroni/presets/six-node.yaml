# Six nodes: one primary, two standbys, three that only serve reads; the cluster of the 30-minute soak.
# `ports` is what its compose file publishes, taken where it is free; --set ports={} takes free ones for all.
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
