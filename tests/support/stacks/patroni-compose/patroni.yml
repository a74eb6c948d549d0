scope: shop
etcd3: {host: "etcd:2379"}
restapi: {listen: "0.0.0.0:8008"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, postgresql: {use_pg_rewind: true}}
  pg_hba: [host all all all md5, host replication repl all md5]
postgresql:
  listen: 0.0.0.0:5432
  authentication:
    superuser: {username: postgres, password: example-super}
    replication: {username: repl}
