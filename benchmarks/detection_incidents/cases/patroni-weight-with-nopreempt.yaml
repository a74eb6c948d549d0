cluster: patroni
title: keepalived's check only changes the priority, and nopreempt keeps the virtual IP on a host without HAProxy
source: https://github.com/acassen/keepalived/issues/2599
hosts: []
edits:
- files: db?/etc/keepalived/keepalived.conf
  replace: |2
        interval 2
  with: |2
        interval 2
        weight 2
- files: db?/etc/keepalived/keepalived.conf
  replace: |2
        state BACKUP
  with: |2
        state BACKUP
        nopreempt
drill:
  name: haproxy-stops
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: service_stop
    'on': db1
    heal: end
    params:
      process: haproxy
  - at: 12s
    action: command
    'on': db3
    params:
      user: postgres
      run: /usr/local/bin/check-login db-vip 5001
      timeout_s: 6
  duration: 15s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 11s
