title: Application workloads during failures, including parallel writers, pgvector and reads from standbys
system: patroni
checks:
  - .suites.integration:CHECKS
