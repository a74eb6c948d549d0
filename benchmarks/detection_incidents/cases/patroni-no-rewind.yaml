cluster: patroni
title: Without pg_rewind, a former primary that diverged never streams again
source: https://github.com/patroni/patroni/issues/941
hosts: []
edits:
- files: db?/etc/patroni/patroni.yml
  replace: 'use_pg_rewind: true'
  with: 'use_pg_rewind: false'
drill:
  name: primary-diverges-and-returns
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: net_partition
    'on': db1
    heal: 4s
    params:
      kind: replication-only
  - at: 3s
    fault: host_power_off
    'on': db1
    heal: 26s
  duration: 40s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 36s
    rejoin_s: 25s
