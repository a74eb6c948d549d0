cluster: repmgr
title: db3's service_promote_command names the data directory from before an upgrade
hosts:
- db3
edits:
- files: db3/etc/repmgr.conf
  append: |
    service_promote_command='/usr/lib/postgresql/15/bin/pg_ctl -D /var/lib/postgresql/13/main promote'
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
