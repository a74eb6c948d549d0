# Three PostgreSQL servers behind three Pgpool-II. Their watchdog elects a leader, which holds the virtual address
# that clients use and fails over once most of them agree.
system: pgpool
nodes: 3
services:
  - {name: pgpool-1, kind: pgpool}
  - {name: pgpool-2, kind: pgpool}
  - {name: pgpool-3, kind: pgpool}
sync: on
