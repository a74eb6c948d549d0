cluster: pg_auto_failover
title: db3 still rejects the application's host, by a rule that drained it for maintenance
hosts:
- db3
drift:
- files: db3/var/lib/postgresql/15/ha/pg_hba.conf
  append: 'host all all ::1/128 scram-sha-256

    '
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'work_mem = 8MB

    '
- files: db2/var/lib/postgresql/15/ha/postgresql.conf
  append: 'random_page_cost = 1.5

    '
edits:
- files: db3/var/lib/postgresql/15/ha/pg_hba.conf
  replace: host all all 192.0.2.0/24
  with: 'host all all 192.0.2.50/32 reject

    host all all 192.0.2.0/24'
likeliest:
- tour-db2-to-db3
