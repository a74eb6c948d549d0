cluster: patroni
title: Stopping etcd on db1 also stops Patroni, which does not come back
hosts:
- db1
edits:
- files: db1/etc/systemd/system/patroni.service
  replace: |
    [Service]
  with: |
    [Unit]
    Requires=etcd.service
    After=etcd.service

    [Service]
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
