cluster: pgpool
title: db2's pool_passwd missed the rotation of the application's password
hosts:
- db2
drift:
- files: db2/etc/pgpool2/pool_passwd
  append: 'grafana:TEXTexample-grafana

    '
- files: db3/etc/pgpool2/pgpool.conf
  append: 'relcache_size = 512

    '
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
edits:
- files: db2/etc/pgpool2/pool_passwd
  replace: app:TEXTexample-app
  with: app:TEXTexample-app-2023
likeliest:
- entry-host-power-off
