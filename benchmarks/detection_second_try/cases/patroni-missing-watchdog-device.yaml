cluster: patroni
title: db3 requires a watchdog device that it does not have, so it cannot be promoted
hosts:
- db3
edits:
- files: db3/etc/patroni/patroni.yml
  replace: /dev/watchdog
  with: /dev/watchdog1
drill:
  name: primary-is-lost-with-db3-synchronous
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    action: command
    'on': db2
    params:
      user: root
      run: systemctl stop patroni
      timeout_s: 25
  - at: 13s
    action: command
    'on': db2
    params:
      user: root
      run: systemctl start patroni
      timeout_s: 25
  - at: 27s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 74s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
