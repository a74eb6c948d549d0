cluster: pgpool
title: No backend may be detached, so the loss of a standby blocks all clients
source: https://github.com/CrunchyData/crunchy-containers/issues/552
hosts: []
edits:
- files: db?/etc/pgpool2/pgpool.conf
  append: |
    backend_flag0 = 'DISALLOW_TO_FAILOVER'
    backend_flag1 = 'DISALLOW_TO_FAILOVER'
    backend_flag2 = 'DISALLOW_TO_FAILOVER'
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
