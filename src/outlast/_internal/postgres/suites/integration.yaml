title: Application workloads during failures, including parallel writers, pgvector and reads from standbys
checks:
  - .suites.integration:CHECKS
