cluster: pgpool
title: db2 has num_init_children and max_pool swapped, so it serves only two clients once it has the virtual IP
hosts:
- db2
drift:
- files: db2/etc/pgpool2/pgpool.conf
  append: 'relcache_size = 512

    '
- files: db1/etc/pgpool2/follow.sh
  replace: ConnectTimeout=3
  with: ConnectTimeout=4
- files: db2/etc/first-boot.sh
  replace: 'set -e

    '
  with: 'set -eu

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
edits:
- files: db2/etc/pgpool2/pgpool.conf
  replace: 'num_init_children = 24

    max_pool = 2'
  with: 'num_init_children = 2

    max_pool = 24'
likeliest:
- entry-host-power-off
