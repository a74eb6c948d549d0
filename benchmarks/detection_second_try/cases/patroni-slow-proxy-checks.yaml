cluster: patroni
title: db2's HAProxy has relaxed checks, and needs over a minute to accept a new primary
hosts:
- db2
edits:
- files: db2/etc/haproxy/haproxy.cfg
  replace: inter 1s fall 2 rise 1
  with: inter 20s fall 2 rise 5
drill:
  name: primary-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 5s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 52s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
