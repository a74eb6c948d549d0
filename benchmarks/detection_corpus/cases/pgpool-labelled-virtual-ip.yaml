cluster: pgpool
title: db1 labels the virtual IP, and logs connections
harmless: true
hosts: []
edits:
- files: db1/etc/pgpool2/pgpool.conf
  replace: add $_IP_$/24 dev enp0s8
  with: add $_IP_$/24 dev enp0s8 label enp0s8:0
- files: db1/etc/pgpool2/pgpool.conf
  append: |
    log_connections = on
