title: Pre-production checklist for bootstrap, failover, rejoin and monitoring
settings: [dataset=healthcare]
watched: true
checks:
  - .suites.checklist:CHECKS
