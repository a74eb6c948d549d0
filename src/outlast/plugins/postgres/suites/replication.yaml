title: Every standby streams through a slot, shows the same bytes soon, and catches up after a delay
checks:
  - .suites.replication:CHECKS
