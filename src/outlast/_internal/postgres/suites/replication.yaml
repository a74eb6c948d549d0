title: Streaming replication, replication slots, lag and standby catch-up
system: patroni
checks:
  - .suites.replication:CHECKS
