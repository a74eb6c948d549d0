# patroni.service with a hand-written file: synchronous.
systemctl disable --quiet --now postgresql
install -o postgres -g postgres -m 600 /dev/stdin /etc/patroni/config.yml <<END
scope: shop
name: $name
restapi:
  listen: 0.0.0.0:8008
  connect_address: $address:8008
  authentication:
    username: patroni
    password: $API_PASSWORD
etcd3:
  hosts: 192.0.2.11:2379,192.0.2.12:2379,192.0.2.13:2379
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 5
    retry_timeout: 5
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
      use_slots: true
      pg_hba:
        - local all all peer
        - host replication replicator 127.0.0.1/32 scram-sha-256
        - host replication replicator 192.0.2.0/24 scram-sha-256
        - host all all 127.0.0.1/32 scram-sha-256
        - host all all 192.0.2.0/24 scram-sha-256
  initdb:
    - encoding: UTF8
    - data-checksums
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $address:5432
  data_dir: /var/lib/postgresql/15/main
  bin_dir: /usr/lib/postgresql/15/bin
  authentication:
    replication:
      username: replicator
      password: $REPLICATION_PASSWORD
    superuser:
      username: postgres
      password: $SUPERUSER_PASSWORD
  parameters:
    unix_socket_directories: /var/run/postgresql
  basebackup:
    checkpoint: fast
END
install -d ~/.config/patroni
ln -s /etc/patroni/config.yml ~/.config/patroni/patronictl.yaml
