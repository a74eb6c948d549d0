# Three PostgreSQL servers behind one Pgpool-II, which spreads reads and fails over.
system: pgpool
nodes: 3
services:
  - {name: pgpool, kind: pgpool}
sync: on
