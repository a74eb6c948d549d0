services:
  store:
    image: shop
    command: etcd --data-dir /tmp/etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://store:2379
  db1:
    build: .
    image: shop
    restart: unless-stopped
    environment: {NODE: db1}
  db2:
    image: shop
    restart: unless-stopped
    environment: {NODE: db2}
  proxy:
    profiles: [proxy]
    image: shop
    command: haproxy -W -db -f /etc/proxy.cfg
    volumes: ["./haproxy.cfg:/etc/proxy.cfg:ro"]
    depends_on: [db1, db2]
