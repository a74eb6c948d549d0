cluster: patroni
title: db2's HAProxy still offers reads on the former port
hosts:
- db2
edits:
- files: db2/etc/haproxy/haproxy.cfg
  replace: :5001
  with: :5002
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
