title: Test pg_auto_failover with the healthcare dataset under load, failovers and a partition
system: pg_auto_failover
settings: [dataset=healthcare]
checks:
  - .suite:CHECKS
