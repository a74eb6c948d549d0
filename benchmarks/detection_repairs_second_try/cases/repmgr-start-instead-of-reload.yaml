cluster: repmgr
title: The promote script starts the running pooler instead of reloading it, so it stays on the old primary
drift:
- files: db1/etc/repmgr/promote.sh
  replace: 'set -e

    '
  with: 'set -e

    echo "promotion started at $(date)"

    '
- files: db3/etc/repmgr.conf
  append: 'log_status_interval=600

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
edits:
- files: db*/etc/repmgr/promote.sh
  replace: systemctl reload
  with: systemctl start
likeliest:
- primary-power-off
