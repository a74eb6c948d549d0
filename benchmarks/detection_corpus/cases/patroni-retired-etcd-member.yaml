cluster: patroni
title: etcd still counts a retired fourth member, so one more failure ends its quorum
hosts: []
edits:
- files: db?/etc/default/etcd
  replace: db3=http://192.0.2.13:2380
  with: db3=http://192.0.2.13:2380,db4=http://192.0.2.14:2380
drill:
  name: primary-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 39s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 35s
