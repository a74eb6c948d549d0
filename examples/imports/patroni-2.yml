# Node 2 of a typical three-machine cluster, with packaged Patroni, etcd on the same machine, and backups to S3.
scope: orders
namespace: /db/
name: pg2

restapi:
  listen: 0.0.0.0:8008
  connect_address: 10.20.0.12:8008
  authentication:
    username: patroni
    password: restapi-secret-1

etcd3:
  hosts: 10.20.0.21:2379,10.20.0.22:2379,10.20.0.23:2379
  username: patroni
  password: etcd-secret-1

bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 3
    maximum_lag_on_failover: 1048576
    synchronous_mode: on
    postgresql:
      use_pg_rewind: true
      use_slots: true
      parameters:
        wal_level: replica
        hot_standby: "on"
        max_connections: 200
        max_wal_senders: 10
        max_replication_slots: 10
        wal_keep_segments: 8
        shared_buffers: 4GB
        huge_pages: on
        archive_mode: "on"
        archive_command: "wal-g wal-push %p"
        shared_preload_libraries: pg_stat_statements,timescaledb
        pg_stat_statements.max: 10000
        log_line_prefix: "%m [%p] %q%u@%d "
        log_directory: /var/log/postgresql
  initdb:
    - encoding: UTF8
    - locale: en_US.UTF-8
    - data-checksums
  pg_hba:
    - local all all peer
    - host replication standby 10.20.0.0/24 md5
    - host all all 10.20.0.0/24 md5
    - host all all 0.0.0.0/0 reject
  users:
    orders_app:
      password: app-secret-1
      options: [createdb]
  post_bootstrap: /usr/local/bin/create-roles.sh

postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.20.0.12:5432
  data_dir: /var/lib/postgresql/data
  bin_dir: /usr/lib/postgresql/17/bin
  pgpass: /tmp/pgpass0
  authentication:
    replication:
      username: standby
      password: replication-secret-1
    superuser:
      username: postgres
      password: superuser-secret-1
    rewind:
      username: rewind_user
      password: rewind-secret-1
  callbacks:
    on_start: /etc/patroni/callback.sh
    on_role_change: /etc/patroni/callback.sh
  create_replica_methods: [wal_g, basebackup]
  parameters:
    unix_socket_directories: /var/run/postgresql

watchdog:
  mode: automatic
  device: /dev/watchdog

tags:
  nofailover: false
  noloadbalance: false
  clonefrom: false
  nosync: false
