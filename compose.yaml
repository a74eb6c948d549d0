# Outlast in one container. See docs/install.md.
#
#   docker compose run --rm -v "${PWD}/prod:/project" outlast assess . --rto 45s
#   docker compose up pgaf    # or soak, patroni or balancers; one at a time
name: outlast

x-outlast: &outlast
  build: .
  image: localhost/outlast # this name cannot resolve to a stranger's image in a public registry
  pull_policy: never
  stop_grace_period: 1m
  security_opt:
    - seccomp=unconfined # Docker's filter forbids new namespaces, and each host of a lab is a set of them
    - apparmor=unconfined # Docker's profile forbids mounts, even in those namespaces
    - systempaths=unconfined # a host cannot mount its own /proc while Docker hides parts of the container's
    - no-new-privileges=true
  cap_drop: [ALL]
  cap_add:
    - SETUID # with SETGID, to become the owner of the mounted directory
    - SETGID
    - SETFCAP # to create a user namespace if that owner is root

x-lab: &lab
  <<: *outlast
  profiles: [labs]
  volumes: [".:/project"]
  environment:
    OUTLAST_CONTAINER_PORTS: 25500-25519 # for whatever has no fixed port, such as an added node

x-other-ports: &other-ports 127.0.0.1:25500-25519:25500-25519

services:
  # This has no volume, because some versions of Compose would mount that instead of the one that -v names.
  outlast:
    <<: *outlast

  pgaf:
    <<: *lab
    command: up pg_auto_failover --env-file examples/.env.test
    ports:
      - 127.0.0.1:5431-5434:5431-5434 # the monitor and the nodes
      - 127.0.0.1:3000:3000 # dashboards
      - 127.0.0.1:9090:9090 # Prometheus
      - 127.0.0.1:9187:9187 # exporter
      - *other-ports

  soak:
    <<: *lab
    command: soak --with monitoring
    ports:
      - 127.0.0.1:5432-5434:5432-5434 # the primary and the standbys
      - 127.0.0.1:5440-5442:5440-5442 # the read-only nodes
      - 127.0.0.1:3000:3000 # dashboards
      - 127.0.0.1:9090:9090 # Prometheus
      - 127.0.0.1:9187:9187 # exporter
      - *other-ports

  patroni:
    <<: *lab
    command: up patroni-3dcs
    ports:
      - 127.0.0.1:5432-5434:5432-5434 # the nodes
      - 127.0.0.1:8008-8010:8008-8010 # their REST APIs
      - 127.0.0.1:2379-2383:2379-2383 # etcd
      - 127.0.0.1:5000-5001:5000-5001 # HAProxy, for writes and for reads
      - 127.0.0.1:7000:7000 # its statistics
      - *other-ports

  balancers:
    <<: *lab
    command: pgbalancer-cluster --init --config examples/pgbalancer_cluster_simple.json
    ports:
      - 127.0.0.1:19999:19999 # Pgpool-II
      - 127.0.0.1:19898:19898 # PCP
      - 127.0.0.1:18080:18080 # REST API
      - 127.0.0.1:15432-15434:15432-15434 # the nodes
      - *other-ports
