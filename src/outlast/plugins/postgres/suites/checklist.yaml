title: "Bootstrap, failover, rejoin, monitoring: what to see before a cluster is trusted"
settings: [dataset=healthcare]
watched: true
checks:
  - .suites.checklist:CHECKS
