cluster: pg_auto_failover
title: db2's recovery_end_command waits for the end of recovery, which waits for the command
hosts:
- db2
drift:
- files: db2/var/lib/postgresql/15/ha/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'work_mem = 8MB

    '
edits:
- files: db2/var/lib/postgresql/15/ha/postgresql.conf
  append: 'recovery_end_command = ''/usr/local/bin/analyze-after-promotion''

    '
- files: db2/usr/local/bin/analyze-after-promotion
  create: '#!/bin/sh

    # Refreshes the statistics once the server takes writes.

    until [ "$(psql -d postgres -Atc ''SELECT pg_is_in_recovery()'')" = f ]; do sleep 1; done

    vacuumdb --all --analyze-only

    '
  executable: true
likeliest:
- tour-db1-to-db2
