cluster: pgpool
title: db1's failover script was saved with Windows line endings
hosts:
- db1
edits:
- files: db1/etc/pgpool2/failover.sh
  replace: |2+

  with: "\r\n"
drill:
  name: postgresql-stops
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: service_stop
    'on': db1
    heal: never
    params:
      process: postgres
  duration: 22s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 18s
