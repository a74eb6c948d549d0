cluster: pgpool
title: A block pasted from the sample file empties db2's failover_command
hosts:
- db2
drift:
- files: db2/etc/pgpool2/pgpool.conf
  append: 'log_disconnections = on

    '
- files: db3/etc/pgpool2/follow.sh
  replace: ConnectTimeout=3
  with: ConnectTimeout=4
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'work_mem = 8MB

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
edits:
- files: db2/etc/pgpool2/pgpool.conf
  append: '

    # From pgpool.conf.sample

    failover_command = ''''

    failback_command = ''''

    detach_false_primary = off

    '
likeliest:
- primary-power-off
