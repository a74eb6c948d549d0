cluster: pgpool
title: The postgres account's .psqlrc turns timing on, so the failover script reads no WAL position
drift:
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db2/etc/pgpool2/pgpool.conf
  append: 'log_disconnections = on

    '
- files: db2/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'work_mem = 8MB

    '
edits:
- files: db1/var/lib/postgresql/.psqlrc
  create: '\set QUIET 1

    \timing on

    \set HISTSIZE 5000

    '
- files: db2/var/lib/postgresql/.psqlrc
  create: '\set QUIET 1

    \timing on

    \set HISTSIZE 5000

    '
- files: db3/var/lib/postgresql/.psqlrc
  create: '\set QUIET 1

    \timing on

    \set HISTSIZE 5000

    '
likeliest:
- primary-power-off
