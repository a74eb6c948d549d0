title: A clinic's data through failovers, a load and a partition
system: pg_auto_failover
settings: [dataset=healthcare]
checks:
  - .suite:CHECKS
