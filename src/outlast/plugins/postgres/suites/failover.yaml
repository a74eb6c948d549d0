title: "The primary is lost: another leads within half a minute, nothing is lost, the old one comes back"
checks:
  - .suites.failover:CHECKS
