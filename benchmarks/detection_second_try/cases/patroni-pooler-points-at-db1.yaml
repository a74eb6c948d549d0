cluster: patroni
title: db2's PgBouncer connects to db1, so writes fail when db2 is the primary
hosts:
- db2
edits:
- files: db2/etc/pgbouncer/pgbouncer.ini
  replace: host=127.0.0.1
  with: host=192.0.2.11
drill:
  name: db2-takes-over
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    action: command
    'on': db2
    params:
      user: postgres
      run: patronictl -c /etc/patroni/patroni.yml failover --candidate db2 --force
      timeout_s: 25
  duration: 50s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
