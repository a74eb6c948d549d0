cluster: patroni
title: keepalived's check on db1 finds its own name, so it passes without HAProxy
hosts:
- db1
edits:
- files: db1/etc/keepalived/check-haproxy.sh
  replace: read -r pid < /run/haproxy.pid && kill -0 "$pid"
  with: pgrep -f haproxy > /dev/null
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
