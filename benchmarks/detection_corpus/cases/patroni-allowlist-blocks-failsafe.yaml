cluster: patroni
title: db3's REST API refuses the primary's failsafe calls while etcd is down
hosts:
- db3
edits:
- files: db3/etc/patroni/patroni.yml
  replace: |
    restapi:
  with: |
    restapi:
      allowlist: [127.0.0.1, 192.0.2.13, 192.0.2.50]
drill:
  name: etcd-stops
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: service_stop
    'on': all
    heal: 22s
    params:
      process: etcd
  duration: 26s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 4s
    leader_changes: 0
