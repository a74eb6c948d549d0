cluster: repmgr
title: Only db2 has a larger lock table, so the other nodes stop replaying once it is the primary
hosts:
- db2
drift:
- files: db2/etc/postgresql/15/main/postgresql.conf
  append: 'work_mem = 8MB

    '
- files: db1/etc/repmgr.conf
  append: 'log_level=''NOTICE''

    '
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
edits:
- files: db2/etc/postgresql/15/main/postgresql.conf
  append: 'max_locks_per_transaction = 256

    '
likeliest:
- tour-db1-to-db2
