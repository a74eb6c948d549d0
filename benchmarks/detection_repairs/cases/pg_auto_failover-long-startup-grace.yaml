cluster: pg_auto_failover
title: The monitor keeps a maintenance window's grace period, and replaces no lost primary for hours after it starts
hosts:
- mon
drift:
- files: mon/var/lib/postgresql/15/ha/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'work_mem = 8MB

    '
- files: db2/var/lib/postgresql/.config/pg_autoctl/var/lib/postgresql/15/ha/pg_autoctl.cfg
  replace: rate = 100M
  with: rate = 200M
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
edits:
- files: mon/var/lib/postgresql/15/ha/postgresql.conf
  append: 'pgautofailover.startup_grace_period = 4h

    '
likeliest:
- primary-power-off
