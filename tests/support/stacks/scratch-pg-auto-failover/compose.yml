x-node: &node
  image: clinic
  restart: unless-stopped
  # Debian 12's pg_autoctl fails if it is asked to create a node that exists.
  command:
    - sh
    - -c
    - |
      test -e "$$PGDATA/PG_VERSION" && exec pg_autoctl run
      exec pg_autoctl create postgres --auth trust --ssl-self-signed --pg-hba-lan --run
  environment:
    PGUSER: clinic
    PG_AUTOCTL_MONITOR: postgres://autoctl_node@monitor/pg_auto_failover

services:
  monitor:
    build: .
    image: clinic
    restart: unless-stopped
    command: pg_autoctl create monitor --auth trust --ssl-self-signed --run
  db1:
    <<: *node
    hostname: db1
  db2:
    <<: *node
    hostname: db2
