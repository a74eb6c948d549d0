# A common starting point: three Patroni containers, three etcd containers and HAProxy.
networks:
  ha:
    driver: bridge

x-etcd: &etcd
  image: quay.io/coreos/etcd:v3.5.17
  networks: [ha]
  environment: &etcd-env
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380

x-patroni: &patroni
  image: ${PATRONI_IMAGE:-example/patroni:pg16}
  networks: [ha]
  volumes:
    - ./patroni.yml:/etc/patroni.yml:ro
  environment: &patroni-env
    PATRONI_SCOPE: shop
    PATRONI_ETCD3_HOSTS: "'etcd1:2379','etcd2:2379','etcd3:2379'"
    PATRONI_SUPERUSER_PASSWORD: superuser-secret-2
    PATRONI_REPLICATION_USERNAME: replicator
    PATRONI_REPLICATION_PASSWORD: replication-secret-2

services:
  etcd1:
    <<: *etcd
    hostname: etcd1
    command: etcd --name etcd1
  etcd2:
    <<: *etcd
    hostname: etcd2
    command: etcd --name etcd2
  etcd3:
    <<: *etcd
    hostname: etcd3
    command: etcd --name etcd3

  patroni1:
    <<: *patroni
    hostname: patroni1
    environment:
      <<: *patroni-env
      PATRONI_NAME: patroni1
  patroni2:
    <<: *patroni
    hostname: patroni2
    environment:
      <<: *patroni-env
      PATRONI_NAME: patroni2
  patroni3:
    <<: *patroni
    hostname: patroni3
    environment:
      <<: *patroni-env
      PATRONI_NAME: patroni3

  haproxy:
    image: haproxy:2.9
    networks: [ha]
    depends_on: [patroni1, patroni2, patroni3]
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
    ports:
      - "25432:5000"
      - "25433:5001"

  adminer:
    image: adminer
    ports: ["8080:8080"]
