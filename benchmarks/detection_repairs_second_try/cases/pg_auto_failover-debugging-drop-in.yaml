cluster: pg_auto_failover
title: A drop-in from a debugging session overrides db1's restart policy, so the node stays down after its keeper dies
hosts:
- db1
drift:
- files: db1/etc/systemd/system/pgautofailover.service
  replace: Description=pg_auto_failover
  with: Description=Shop database (pg_auto_failover)
- files: db2/var/lib/postgresql/15/ha/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'random_page_cost = 1.5

    '
- files: db1/var/lib/postgresql/15/ha/pg_hba.conf
  append: 'host all all ::1/128 scram-sha-256

    '
edits:
- files: db1/etc/systemd/system/pgautofailover.service.d/override.conf
  create: '[Service]

    LimitCORE=infinity

    Restart=no

    '
likeliest:
- manager-kill
