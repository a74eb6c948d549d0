cluster: repmgr
title: PgBouncer's restart setting is in the wrong section of its unit, so it stays down after a crash
hosts:
- pool
edits:
- files: pool/etc/systemd/system/pgbouncer.service.d/restart.conf
  replace: '[Service]

    Restart=on-failure

    '
  with: '[Unit]

    StartLimitIntervalSec=0

    Restart=on-failure


    [Service]

    '
drill:
  name: pooler-crashes
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 2s
    action: command
    'on': pool
    params:
      user: root
      run: systemctl kill -s KILL pgbouncer
      timeout_s: 6
  - at: 14s
    action: command
    'on': db2
    params:
      user: postgres
      run: /usr/local/bin/check-login pool 6432
      timeout_s: 6
  duration: 46s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
