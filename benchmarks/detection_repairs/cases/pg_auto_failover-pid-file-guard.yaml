cluster: pg_auto_failover
title: The unit guards against a double start by the PID file, which a power loss leaves behind
drift:
- files: db3/etc/systemd/system/pgautofailover.service
  replace: Description=pg_auto_failover
  with: Description=Shop database (pg_auto_failover)
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
- files: db3/var/lib/postgresql/15/ha/postgresql.conf
  append: 'random_page_cost = 1.5

    '
edits:
- files: '*/etc/systemd/system/pgautofailover.service'
  replace: ExecStart=
  with: 'ExecStartPre=/usr/bin/test ! -e /var/lib/postgresql/15/ha/postmaster.pid

    ExecStart='
likeliest:
- tour-db1-to-db2
