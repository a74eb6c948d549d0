cluster: patroni
title: db3 was set up for reports, and stays read-only after a promotion
hosts:
- db3
edits:
- files: db3/etc/patroni/patroni.yml
  replace: '    unix_socket_directories:'
  with: |2-
        default_transaction_read_only: "on"
        unix_socket_directories:
drill:
  name: db3-takes-over
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    action: command
    'on': db3
    params:
      user: postgres
      run: patronictl -c /etc/patroni/patroni.yml failover --candidate db3 --force
      timeout_s: 25
  - at: 17s
    action: command
    'on': db3
    params:
      user: postgres
      run: wal=$(psql -Atc "SELECT pg_walfile_name(pg_switch_wal())"); until test -f /srv/wal-archive/$wal; do sleep 0.5; done
      timeout_s: 6
  - at: 18s
    action: command
    'on': db3
    params:
      user: postgres
      run: psql -Atc "SELECT slot_name FROM pg_replication_slots" | grep reports_feed
      timeout_s: 6
  duration: 20s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 12s
    leader_changes: 1
