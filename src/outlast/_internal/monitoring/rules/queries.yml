# Custom queries that postgres_exporter runs on every node. Each has its own namespace, because reusing a built-in
# namespace would replace the built-in metrics.
outlast_pg_stat_database:
  query: >-
    SELECT datname, numbackends, xact_commit, xact_rollback, blks_read, blks_hit, deadlocks, temp_bytes
    FROM pg_stat_database WHERE datname IS NOT NULL
  metrics:
    - datname: {usage: LABEL, description: database}
    - numbackends: {usage: GAUGE, description: number of connected backends}
    - xact_commit: {usage: COUNTER, description: transactions committed}
    - xact_rollback: {usage: COUNTER, description: transactions rolled back}
    - blks_read: {usage: COUNTER, description: blocks read from disk}
    - blks_hit: {usage: COUNTER, description: blocks found in shared buffers}
    - deadlocks: {usage: COUNTER, description: deadlocks detected}
    - temp_bytes: {usage: COUNTER, description: bytes written to temporary files}
outlast_pg_database_size:
  query: SELECT datname, pg_database_size(datname) AS bytes FROM pg_database WHERE NOT datistemplate
  metrics:
    - datname: {usage: LABEL, description: database}
    - bytes: {usage: GAUGE, description: size on disk}
outlast_pg_server:
  query: >-
    SELECT extract(epoch FROM now() - pg_postmaster_start_time())::float8 AS uptime_seconds,
           pg_is_in_recovery()::int AS in_recovery,
           coalesce(extract(epoch FROM now() - (SELECT min(xact_start) FROM pg_stat_activity
                                                WHERE backend_type = 'client backend'
                                                  AND pid <> pg_backend_pid())), 0)::float8
             AS oldest_transaction_seconds
  metrics:
    - uptime_seconds: {usage: GAUGE, description: time since the server started}
    - in_recovery: {usage: GAUGE, description: 1 if the server is a standby}
    - oldest_transaction_seconds: {usage: GAUGE, description: age of the oldest open transaction}
