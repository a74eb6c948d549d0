# One node of a three-node cluster with common weaknesses, for the tutorial to find. Do not deploy it.
scope: shop
name: db1

restapi:
  listen: 0.0.0.0:8008
  connect_address: 10.30.0.11:8008

etcd3:
  hosts: 10.30.0.21:2379,10.30.0.22:2379,10.30.0.23:2379

bootstrap:
  dcs:
    ttl: 20
    loop_wait: 2
    retry_timeout: 5
    postgresql:
      use_pg_rewind: true
  initdb:
    - encoding: UTF8
    - data-checksums

postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.30.0.11:5432
  data_dir: /var/lib/postgresql/data
  authentication:
    superuser:
      username: postgres
      password: example-superuser
    replication:
      username: replicator
      password: example-replicator
  pg_hba:
    - local all all peer
    - host all all 127.0.0.1/32 scram-sha-256
    - host all all 10.30.0.0/24 scram-sha-256
    - host replication replicator 127.0.0.1/32 scram-sha-256
    - host replication replicator 10.30.0.0/24 scram-sha-256
  basebackup:
    checkpoint: fast
