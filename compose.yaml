# Outlast in one container. See docs/install.md.
#
#   docker compose run --rm -v "${PWD}/prod:/project" outlast assess . --rto 45s
#   docker compose up pgaf    # or soak, patroni or balancers; one at a time
#   docker compose up pgaf grafana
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

x-monitored-lab: &monitored-lab
  <<: *lab
  networks:
    default:
      aliases: [lab] # where Grafana finds Prometheus

x-other-ports: &other-ports 127.0.0.1:25500-25519:25500-25519

services:
  # This has no volume, because some versions of Compose would mount that instead of the one that -v names.
  outlast:
    <<: *outlast

  pgaf:
    <<: *monitored-lab
    command: up pg_auto_failover --env-file examples/.env.test
    ports:
      - 127.0.0.1:5431-5434:5431-5434 # the monitor and the nodes
      - 127.0.0.1:3000:3000 # dashboards
      - 127.0.0.1:9090:9090 # Prometheus
      - 127.0.0.1:9187:9187 # exporter
      - *other-ports

  soak:
    <<: *monitored-lab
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

  # Grafana for pgaf or soak. It has no accounts, so anyone on this machine can view it and nobody can change it.
  grafana:
    image: grafana/grafana:11.2.0
    profiles: [grafana]
    ports: ["127.0.0.1:3001:3000"]
    cap_drop: [ALL]
    security_opt: [no-new-privileges=true]
    tmpfs: ["/var/lib/grafana:mode=1777"] # each start loads everything from the files below
    volumes:
      - ./src/outlast/_internal/monitoring/dashboards:/etc/grafana/dashboards/common:ro
      - ./src/outlast/_internal/systems/pg_auto_failover/dashboards:/etc/grafana/dashboards/pgaf:ro
      - ./src/outlast/_internal/systems/pgpool/dashboards:/etc/grafana/dashboards/pgpool:ro
      - ./src/outlast/_internal/systems/raftlog/dashboards:/etc/grafana/dashboards/raftlog:ro
      - ./tools/container/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/outlast.yaml:ro
      - ./tools/container/grafana/datasources.yaml:/etc/grafana/provisioning/datasources/outlast.yaml:ro
    environment:
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/common/cluster.json
