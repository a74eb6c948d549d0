title: Streaming replication, replication slots, lag and standby catch-up
checks:
  - .suites.replication:CHECKS
