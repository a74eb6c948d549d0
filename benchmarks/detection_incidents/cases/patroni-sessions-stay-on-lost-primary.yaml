cluster: patroni
title: HAProxy keeps sessions to a lost primary open, so their queries hang
source: https://github.com/patroni/patroni/issues/421
hosts: []
edits:
- files: db?/etc/haproxy/haproxy.cfg
  replace: ' on-marked-down shutdown-sessions'
  with: ''
drill:
  name: primary-is-lost-behind-live-proxy
  workload:
    append:
      clients: 2
      rate: 10/s
      timeouts:
        query: none
  timeline:
  - at: 1s
    action: command
    'on': db2
    params:
      user: postgres
      run: patronictl -c /etc/patroni/patroni.yml failover --candidate db2 --force
      timeout_s: 25
  - at: 17s
    fault: host_power_off
    'on': db2
    heal: never
  duration: 57s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 36s
