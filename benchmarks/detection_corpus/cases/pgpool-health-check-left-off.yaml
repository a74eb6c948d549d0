cluster: pgpool
title: db3's health check is off, so a failover lacks its second vote when db1 is lost
hosts:
- db3
edits:
- files: db3/etc/pgpool2/pgpool.conf
  replace: health_check_period = 2
  with: health_check_period = 0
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
  - at: 42s
    action: command
    'on': db3
    params:
      user: postgres
      run: /usr/local/bin/check-login db-vip 9999
      timeout_s: 3
  duration: 45s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
