cluster: patroni
title: The logical slot was made by hand and listed in ignore_slots, so a new primary lacks it
hosts: []
edits:
- files: db?/etc/patroni/patroni.yml
  replace: |2-
        slots:
          reports_feed: {type
  with: |2-
        ignore_slots:
          - {name: reports_feed, type
- files: db?/etc/patroni/create-databases.sh
  append: |
    psql -d "$1 dbname=reports" -c "SELECT pg_create_logical_replication_slot('reports_feed', 'pgoutput')"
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
