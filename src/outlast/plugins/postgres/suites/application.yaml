title: "What an application sees of a failover: errors, dropped connections, response times"
checks:
  - .suites.application:CHECKS
