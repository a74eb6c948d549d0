# Three PostgreSQL servers behind one Pgpool-II instance, which balances reads and handles failover.
system: pgpool
nodes: 3
services:
  - {name: pgpool, kind: pgpool}
sync: on
