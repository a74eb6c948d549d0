cluster: patroni
title: The superuser's password differs from Patroni's, so a former primary cannot be rewound
source: https://github.com/patroni/patroni/issues/2581
hosts: []
edits:
- files: db?/etc/patroni/patroni.yml
  replace: '  basebackup:'
  with: |2-
      use_unix_socket: true
      basebackup:
- files: db?/etc/patroni/patroni.yml
  replace: |2
        slots:
          reports_feed: {type: logical, database: reports, plugin: pgoutput}
  with: ''
- files: db?/etc/patroni/create-databases.sh
  append: |
    psql -d "$1" -c "ALTER USER postgres PASSWORD 'example-rotated'"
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
