cluster: repmgr
title: db3 accepts only db1 as its synchronous standby
hosts:
- db3
edits:
- files: db3/etc/postgresql/15/main/postgresql.conf
  replace: ANY 1 (db1, db2, db3)
  with: ANY 1 (db1, db3)
drill:
  name: primary-is-lost-with-db3-ahead
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: net_partition
    'on': db2
    heal: 3s
    params:
      kind: replication-only
      peers: db1
  - at: 2s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 32s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 27s
