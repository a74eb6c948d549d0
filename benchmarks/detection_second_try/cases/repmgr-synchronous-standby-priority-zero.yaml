cluster: repmgr
title: db3 confirms commits but has priority 0, so db2 is promoted without them
hosts:
- db3
edits:
- files: db3/etc/repmgr.conf
  replace: 'failover=automatic

    '
  with: 'failover=automatic

    priority=0

    '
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
  duration: 48s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
