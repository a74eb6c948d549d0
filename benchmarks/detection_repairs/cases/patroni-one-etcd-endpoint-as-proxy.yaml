cluster: patroni
title: Patroni treats db1's etcd as a proxy and never discovers the others, so nobody takes over from db1
drift:
- files: db2/etc/patroni/patroni.yml
  replace: "  parameters:\n    unix"
  with: "  parameters:\n    work_mem: 8MB\n    unix"
- files: db2/etc/pgbouncer/pgbouncer.ini
  append: 'stats_period = 120

    '
- files: db2/etc/haproxy/haproxy.cfg
  replace: balance roundrobin
  with: balance leastconn
- files: db3/etc/default/etcd
  replace: RETENTION=1
  with: RETENTION=2
edits:
- files: db*/etc/patroni/patroni.yml
  replace: 'hosts: db1:2379,db2:2379,db3:2379'
  with: "hosts: db1:2379\n  use_proxies: true"
likeliest:
- tour-db1-to-db2
