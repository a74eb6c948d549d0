cluster: pgpool
title: db1 is the only trusted server, so every Pgpool-II gives up when it is lost
hosts: []
edits:
- files: db?/etc/pgpool2/pgpool.conf
  append: |
    trusted_servers = 'db1'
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
