cluster: repmgr
title: Commits wait for both standbys, so the loss of either stops writes
hosts: []
edits:
- files: db?/etc/postgresql/15/main/postgresql.conf
  replace: ANY 1
  with: ANY 2
drill:
  name: standby-is-lost
  workload:
    append:
      clients: 2
      rate: 10/s
  timeline:
  - at: 1s
    fault: host_power_off
    'on': db2
    heal: never
  duration: 20s
  recovery: 30s
  checks:
    acked_lost: 0
    outage_s: 16s
