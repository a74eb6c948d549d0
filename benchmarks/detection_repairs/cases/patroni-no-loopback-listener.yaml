cluster: patroni
title: db3's PostgreSQL does not listen on loopback, where its PgBouncer connects
hosts:
- db3
drift:
- files: db3/etc/patroni/patroni.yml
  replace: '{checkpoint: fast}'
  with: '{checkpoint: fast, max-rate: 500M}'
- files: db2/etc/keepalived/keepalived.conf
  replace: 'global_defs {

    '
  with: "global_defs {\n    router_id shop_rack_b\n"
- files: db2/etc/haproxy/haproxy.cfg
  replace: maxconn 1000
  with: maxconn 1200
- files: db1/etc/default/etcd
  replace: RETENTION=1
  with: RETENTION=2
edits:
- files: db3/etc/patroni/patroni.yml
  replace: 192.0.2.13,127.0.0.1:5432
  with: 192.0.2.13:5432
likeliest:
- tour-db2-to-db3
