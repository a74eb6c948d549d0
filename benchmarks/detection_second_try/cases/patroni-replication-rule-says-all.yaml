cluster: patroni
title: db3's access rule for the replicator says all, which does not cover replication
hosts:
- db3
edits:
- files: db3/etc/patroni/patroni.yml
  replace: host replication replicator 192.0.2.0/24
  with: host all replicator 192.0.2.0/24
drill:
  name: db3-takes-over
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    action: command
    'on': db3
    params:
      user: postgres
      run: patronictl -c /etc/patroni/patroni.yml failover --candidate db3 --force
      timeout_s: 25
  duration: 50s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
