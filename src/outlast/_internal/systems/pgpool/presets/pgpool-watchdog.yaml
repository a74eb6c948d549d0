# Three PostgreSQL servers behind three Pgpool-II instances with a watchdog and a virtual IP.
# The watchdog leader holds the virtual IP, and fails over when a majority of the instances agree.
system: pgpool
nodes: 3
services:
  - {name: pgpool-1, kind: pgpool}
  - {name: pgpool-2, kind: pgpool}
  - {name: pgpool-3, kind: pgpool}
sync: on
postgresql: {parameters: {max_connections: 400}}  # each instance caches up to num_init_children * max_pool = 128
