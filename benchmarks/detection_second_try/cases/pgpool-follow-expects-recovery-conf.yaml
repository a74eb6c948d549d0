cluster: pgpool
title: db2's follow script still looks for recovery.conf, so it never repoints a standby
hosts:
- db2
edits:
- files: db2/etc/pgpool2/follow.sh
  replace: standby.signal
  with: recovery.conf
drill:
  name: primary-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 2s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 58s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 50s
