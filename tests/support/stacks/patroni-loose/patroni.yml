# One node of an asynchronous cluster, which loses writes in a partition. haproxy.cfg names the other node.
scope: shop
name: db1
restapi:
  listen: 0.0.0.0:8008
  connect_address: 10.30.0.11:8008
etcd3:
  hosts: 10.30.0.21:2379
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 3
    postgresql:
      use_pg_rewind: true
  initdb: [{encoding: UTF8}, data-checksums]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.30.0.11:5432
  data_dir: /var/lib/postgresql/data
  authentication:
    replication: {username: replicator, password: replication-secret}
    superuser: {username: postgres, password: superuser-secret}
  pg_hba:
    - local all all trust
    - host replication replicator 10.30.0.0/24 scram-sha-256
    - host replication replicator 127.0.0.1/32 scram-sha-256
    - host all all 10.30.0.0/24 scram-sha-256
    - host all all 127.0.0.1/32 scram-sha-256
  basebackup:
    checkpoint: fast
