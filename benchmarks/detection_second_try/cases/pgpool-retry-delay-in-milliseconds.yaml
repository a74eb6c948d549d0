cluster: pgpool
title: The health check's retry delay was meant as milliseconds, so a failover takes many minutes
hosts: []
edits:
- files: db1/etc/pgpool2/pgpool.conf
  replace: 'health_check_max_retries = 2

    '
  with: 'health_check_max_retries = 2

    health_check_retry_delay = 500

    '
- files: db2/etc/pgpool2/pgpool.conf
  replace: 'health_check_max_retries = 2

    '
  with: 'health_check_max_retries = 2

    health_check_retry_delay = 500

    '
- files: db3/etc/pgpool2/pgpool.conf
  replace: 'health_check_max_retries = 2

    '
  with: 'health_check_max_retries = 2

    health_check_retry_delay = 500

    '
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
