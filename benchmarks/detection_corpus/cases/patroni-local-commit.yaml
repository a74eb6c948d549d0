cluster: patroni
title: db2 still has synchronous_commit=local from a bulk load, so it loses writes as primary
hosts:
- db2
edits:
- files: db2/etc/patroni/patroni.yml
  replace: '    unix_socket_directories:'
  with: |2-
        synchronous_commit: local
        unix_socket_directories:
drill:
  name: db2-takes-over-and-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    action: command
    'on': db2
    params:
      user: postgres
      run: patronictl -c /etc/patroni/patroni.yml failover --candidate db2 --force
      timeout_s: 25
  - at: 18s
    fault: net_partition
    'on': db2
    heal: 6s
    params:
      kind: replication-only
  - at: 21s
    fault: host_power_off
    'on': db2
    heal: never
  duration: 58s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
