cluster: repmgr
title: db3's follow command always names node 1, so it cannot follow a new primary
hosts:
- db3
edits:
- files: db3/etc/repmgr.conf
  replace: --upstream-node-id=%n
  with: --upstream-node-id=1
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
  duration: 48s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
