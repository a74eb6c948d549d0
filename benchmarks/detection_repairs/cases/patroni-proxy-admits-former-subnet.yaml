cluster: patroni
title: db2's HAProxy admits writers only from the application's former subnet
hosts:
- db2
drift:
- files: db2/etc/haproxy/haproxy.cfg
  replace: balance roundrobin
  with: balance leastconn
- files: db1/etc/default/etcd
  replace: RETENTION=1
  with: RETENTION=2
- files: db1/etc/patroni/patroni.yml
  replace: '{checkpoint: fast}'
  with: '{checkpoint: fast, max-rate: 500M}'
- files: db2/etc/pgbouncer/pgbouncer.ini
  append: 'stats_period = 120

    '
edits:
- files: db2/etc/haproxy/haproxy.cfg
  replace: '    bind 192.0.2.100:5000

    '
  with: "    bind 192.0.2.100:5000\n    tcp-request connection reject unless { src 192.0.2.128/25 }\n"
likeliest:
- tour-haproxy-under-db1
