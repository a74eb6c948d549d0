cluster: repmgr
title: PgBouncer waits five minutes after a failed server login, to keep its log quiet
hosts:
- pool
drift:
- files: pool/etc/pgbouncer/pgbouncer.ini
  replace: 'listen_port = 6432

    '
  with: 'listen_port = 6432

    stats_period = 120

    '
- files: db2/etc/repmgr/promote.sh
  replace: 'set -e

    '
  with: 'set -e

    echo "promotion started at $(date)"

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
edits:
- files: pool/etc/pgbouncer/pgbouncer.ini
  replace: server_login_retry = 1
  with: server_login_retry = 300
likeliest:
- postgres-kill
- primary-power-off
