cluster: repmgr
title: repmgrd was paused and never resumed
source: https://github.com/EnterpriseDB/repmgr/issues/573
hosts: []
edits:
- files: db3/etc/first-boot.sh
  append: |
    /usr/lib/postgresql/15/bin/repmgr -f /etc/repmgr.conf service pause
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
