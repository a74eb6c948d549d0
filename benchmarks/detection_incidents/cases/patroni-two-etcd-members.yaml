cluster: patroni
title: etcd runs on two database hosts, and loses its quorum with the primary's host
source: https://github.com/patroni/patroni/issues/2409
hosts: []
edits:
- files: db3/etc/default/etcd
  delete: true
- files: db3/etc/systemd/system-preset/50-stack.preset
  replace: |
    enable etcd.service
  with: ''
- files: db?/etc/default/etcd
  replace: ',db3=http://192.0.2.13:2380'
  with: ''
- files: db?/etc/patroni/patroni.yml
  replace: ',db3:2379'
  with: ''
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
