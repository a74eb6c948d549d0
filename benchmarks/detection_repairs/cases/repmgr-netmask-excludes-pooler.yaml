cluster: repmgr
title: db3's access rule has a netmask that covers the database hosts but not the pooler
hosts:
- db3
drift:
- files: db3/etc/postgresql/15/main/pg_hba.conf
  append: 'host all all 127.0.0.1/32 scram-sha-256

    '
- files: db2/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
- files: db1/etc/repmgr/promote.sh
  replace: 'set -e

    '
  with: 'set -e

    echo "promotion started at $(date)"

    '
edits:
- files: db3/etc/postgresql/15/main/pg_hba.conf
  replace: host all all 192.0.2.0/24
  with: host all all 192.0.2.0/28
likeliest:
- tour-db2-to-db3
