cluster: repmgr
title: db2 still has a placeholder as its archive_command, so it discards WAL as primary
hosts:
- db2
edits:
- files: db2/etc/postgresql/15/main/postgresql.conf
  replace: /usr/local/bin/archive-wal %p /srv/wal-archive/%f
  with: /bin/true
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
