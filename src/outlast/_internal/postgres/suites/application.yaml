title: Client errors, dropped connections and response times during a failover
checks:
  - .suites.application:CHECKS
