# Every Patroni container mounts this file. Node names come from environment variables.
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 3
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      parameters:
        max_connections: 150
        work_mem: 8MB
  initdb: [{encoding: UTF8}, data-checksums]
  pg_hba:
    - host replication replicator 0.0.0.0/0 scram-sha-256
    - host all all 0.0.0.0/0 scram-sha-256
postgresql:
  data_dir: /data/patroni
