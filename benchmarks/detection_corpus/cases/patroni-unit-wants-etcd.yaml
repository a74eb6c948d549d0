cluster: patroni
title: db2's Patroni starts after etcd, and always restarts
harmless: true
hosts: []
edits:
- files: db2/etc/systemd/system/patroni.service
  replace: |
    [Service]
  with: |
    [Unit]
    Wants=etcd.service
    After=etcd.service

    [Service]
- files: db2/etc/systemd/system/patroni.service
  replace: on-failure
  with: always
