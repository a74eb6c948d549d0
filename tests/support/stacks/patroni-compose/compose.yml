services:
  etcd:
    image: quay.io/coreos/etcd:v3.5.1
    command: >
      etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
      --listen-peer-urls http://0.0.0.0:2380 --initial-cluster default=http://etcd:2380
  db1: &node
    image: example/patroni
    entrypoint: [sh, /start.sh]
    restart: unless-stopped
    environment: {PATRONI_POSTGRESQL_DATA_DIR: /data/pg, PATRONI_REPLICATION_PASSWORD: example-repl}
    volumes: [./patroni.yml:/etc/patroni.yml, ./start.sh:/start.sh]
  db2: *node
  proxy:
    image: haproxy:2.6
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg]
