title: Failover within 30 s with no data loss, and rejoin of the old primary
system: patroni
checks:
  - .suites.failover:CHECKS
