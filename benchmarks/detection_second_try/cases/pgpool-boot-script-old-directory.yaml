cluster: pgpool
title: db3's boot script looks in a former data directory, so PostgreSQL stays down after a reboot
hosts:
- db3
edits:
- files: db3/usr/local/bin/start-postgresql-if-safe
  replace: data=/var/lib/postgresql/15/main
  with: data=/var/lib/pgsql/15/data
drill:
  name: db3-reboots
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 2s
    fault: host_power_off
    'on': db3
    heal: 4s
  - at: 20s
    action: command
    'on': db1
    params:
      user: postgres
      run: until /usr/lib/postgresql/15/bin/pg_isready -q -t 2 -h db3; do sleep 1; done
      timeout_s: 20
  duration: 42s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 50s
