cluster: pg_auto_failover
title: The keepers retry a failing PostgreSQL for an hour before they tell the monitor
drift:
- files: db3/var/lib/postgresql/.config/pg_autoctl/var/lib/postgresql/15/ha/pg_autoctl.cfg
  replace: rate = 100M
  with: rate = 200M
- files: db3/var/lib/postgresql/15/ha/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db3/var/lib/postgresql/15/ha/postgresql.conf
  append: 'work_mem = 8MB

    '
edits:
- files: db*/var/lib/postgresql/.config/pg_autoctl/var/lib/postgresql/15/ha/pg_autoctl.cfg
  replace: failure_timeout = 20
  with: failure_timeout = 3600
- files: db*/var/lib/postgresql/.config/pg_autoctl/var/lib/postgresql/15/ha/pg_autoctl.cfg
  replace: max_retries = 3
  with: max_retries = 1000
likeliest:
- crash-loop
