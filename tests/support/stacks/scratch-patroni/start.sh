#!/bin/sh
# The timeouts are below the minimum of later Patronis, so that the whole list is short.
cat > /tmp/node.yml <<END
scope: shop
name: $NODE
restapi: {listen: "0.0.0.0:8008", connect_address: "$NODE:8008"}
etcd3: {hosts: "store:2379"}
bootstrap:
  dcs:
    ttl: 10
    loop_wait: 1
    retry_timeout: 4
    synchronous_mode: true
    postgresql:
      use_pg_rewind: true
  initdb: [data-checksums]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $NODE:5432
  data_dir: /var/lib/postgresql/shop
  bin_dir: $(ls -d /usr/lib/postgresql/*/bin)
  parameters: {unix_socket_directories: /tmp}
  pg_hba: [local all all trust, host all all all md5, host replication all all md5]
  authentication:
    superuser: {username: postgres, password: canary-4f1c}
    replication: {username: replicator, password: canary-9b2e}
END
cat /tmp/node.yml
exec patroni /tmp/node.yml
