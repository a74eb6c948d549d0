x-node: &node
  build:
    context: .
    args: {BASE: "${BASE}"}
  restart: unless-stopped

services:
  store:
    image: ${BASE}
    command: etcd --data-dir /tmp/etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://store:2379
  db1:
    <<: *node
    environment: {NODE: db1}
  db2:
    <<: *node
    environment: {NODE: db2}
  proxy:
    image: ${BASE}
    command: haproxy -db -f /etc/proxy.cfg
    volumes: ["./haproxy.cfg:/etc/proxy.cfg:ro"]
    depends_on: [db1, db2]
