cluster: pg_auto_failover
title: A primary_conninfo from a manual repair on db3 overrides the file that the keeper writes
hosts:
- db3
drift:
- files: db3/var/lib/postgresql/15/ha/postgresql.conf
  append: 'random_page_cost = 1.5

    '
- files: db2/etc/systemd/system/pgautofailover.service
  replace: Description=pg_auto_failover
  with: Description=Shop database (pg_auto_failover)
- files: db1/var/lib/postgresql/15/ha/postgresql.conf
  append: 'maintenance_work_mem = 96MB

    '
edits:
- files: db3/var/lib/postgresql/15/ha/postgresql.conf
  append: 'primary_conninfo = ''host=db1 port=5432 user=pgautofailover_replicator password=example-replication application_name=pgautofailover_standby_3''

    '
likeliest:
- tour-db1-to-db2
