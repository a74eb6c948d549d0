cluster: repmgr
title: The pooler lists the reports database outside the file that a promotion rewrites
hosts:
- pool
edits:
- files: pool/etc/pgbouncer/pgbouncer.ini
  replace: |
    [pgbouncer]
  with: |
    [databases]
    reports = host=db1 pool_size=5

    [pgbouncer]
drill:
  name: primary-is-lost-with-db2-ahead
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: net_partition
    'on': db3
    heal: 3s
    params:
      kind: replication-only
      peers: db1
  - at: 2s
    fault: host_power_off
    'on': db1
    heal: never
  - at: 26s
    action: command
    'on': pool
    params:
      user: root
      run: systemctl restart pgbouncer
      timeout_s: 6
  - at: 28s
    action: command
    'on': db2
    params:
      user: postgres
      run: /usr/local/bin/check-login pool 6432
      timeout_s: 6
  - at: 29s
    action: command
    'on': db2
    params:
      user: postgres
      run: wal=$(psql -Atc "SELECT pg_walfile_name(pg_switch_wal())"); until test -f /srv/wal-archive/$wal; do sleep 0.5; done
      timeout_s: 6
  duration: 32s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 27s
