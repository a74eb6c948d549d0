cluster: repmgr
title: db2's promote script keeps --dry-run from a rehearsal, and points the pooler at a standby
hosts:
- db2
drift:
- files: db2/etc/repmgr/promote.sh
  replace: 'set -e

    '
  with: 'set -e

    echo "promotion started at $(date)"

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
edits:
- files: db2/etc/repmgr/promote.sh
  replace: standby promote
  with: standby promote --dry-run
likeliest:
- tour-db1-to-db2
