# Group variables for autobase.
patroni_cluster_name: billing
patroni_superuser_password: superuser-secret-3
patroni_ttl: 30
patroni_loop_wait: 10
patroni_retry_timeout: 12
synchronous_mode: true
with_haproxy_load_balancing: true
haproxy_timeout:
  client: 60m
  server: 60m
haproxy_default_server:
  inter: 2s
  fastinter: 1s
  fall: 3
  rise_master: 2
pgbouncer_install: true
pgbouncer_default_pool_size: 20
dcs_type: etcd
postgresql_version: 16
postgresql_data_checksums: true
postgresql_parameters:
  - {option: max_connections, value: "500"}
  - {option: shared_buffers, value: "{{ (ansible_memtotal_mb * 0.25) | int }}MB"}
  - {option: shared_preload_libraries, value: "pg_stat_statements,auto_explain"}
  - {option: work_mem, value: 16MB}
postgresql_pg_hba:
  - {type: local, database: all, user: "{{ patroni_superuser_username }}", address: "", method: trust}
  - {type: host, database: all, user: all, address: 0.0.0.0/0, method: scram-sha-256}
postgresql_databases:
  - {db: billing, encoding: UTF8, owner: billing}
postgresql_users:
  - {name: billing, password: user-secret-3, flags: LOGIN}
