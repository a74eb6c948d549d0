cluster: pgpool
title: The failover script promotes the standby with the lowest id, even if it lacks committed writes
hosts: []
edits:
- files: db?/etc/pgpool2/pgpool.conf
  replace: '%d %P %h'
  with: '%d %P %H %R'
- files: db1/etc/pgpool2/failover.sh
  create: |
    #!/bin/bash
    failed=$1 primary=$2 successor=$3 data=$4
    [[ $failed == "$primary" ]] || exit 0
    ssh -o ConnectTimeout=5 "postgres@$successor" /usr/lib/postgresql/15/bin/pg_ctl -D "$data" promote
  executable: true
- files: db2/etc/pgpool2/failover.sh
  create: |
    #!/bin/bash
    failed=$1 primary=$2 successor=$3 data=$4
    [[ $failed == "$primary" ]] || exit 0
    ssh -o ConnectTimeout=5 "postgres@$successor" /usr/lib/postgresql/15/bin/pg_ctl -D "$data" promote
  executable: true
- files: db3/etc/pgpool2/failover.sh
  create: |
    #!/bin/bash
    failed=$1 primary=$2 successor=$3 data=$4
    [[ $failed == "$primary" ]] || exit 0
    ssh -o ConnectTimeout=5 "postgres@$successor" /usr/lib/postgresql/15/bin/pg_ctl -D "$data" promote
  executable: true
drill:
  name: primary-is-lost-with-db3-ahead
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: net_partition
    'on': db2
    heal: 3s
    params:
      kind: replication-only
      peers: db1
  - at: 2s
    fault: host_power_off
    'on': db1
    heal: never
  duration: 45s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 40s
