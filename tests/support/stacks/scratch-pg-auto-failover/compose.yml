x-node: &node
  image: clinic
  restart: unless-stopped
  # Debian 12's pg_autoctl cannot restart a node whose file has no name.
  command: sh -c 'exec pg_autoctl create postgres --name "$$HOSTNAME" --auth trust --ssl-self-signed --pg-hba-lan --run'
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
