cluster: pgpool
title: db3 streams under Debian's default name, so it cannot replace the synchronous standby
hosts:
- db3
edits:
- files: db3/etc/postgresql/15/main/postgresql.conf
  replace: cluster_name = 'db3'
  with: cluster_name = '15/main'
drill:
  name: standby-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: host_power_off
    'on': db2
    heal: never
  duration: 20s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 16s
