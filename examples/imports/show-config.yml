# The output of patronictl show-config.
loop_wait: 5
maximum_lag_on_failover: 1048576
postgresql:
  parameters:
    max_connections: 200
  use_pg_rewind: true
retry_timeout: 10
synchronous_mode: true
ttl: 25
