title: Check that Patroni behaves as its documentation describes
settings: [profile=fast]
checks:
  - .suite.synchronous:CHECKS
  - .suite.leadership:CHECKS
  - .suite.watchdog:CHECKS
  - .suite.slots:CHECKS
  - .suite.copies:CHECKS
  - .suite.citus:CHECKS
