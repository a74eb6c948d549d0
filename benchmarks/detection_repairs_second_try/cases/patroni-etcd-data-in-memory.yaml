cluster: patroni
title: db2's etcd data was moved to tmpfs to cure slow syncs, so the member cannot rejoin after a reboot
hosts:
- db2
drift:
- files: db2/etc/default/etcd
  replace: RETENTION=1
  with: RETENTION=2
- files: db3/etc/haproxy/haproxy.cfg
  replace: balance roundrobin
  with: balance leastconn
- files: db1/etc/patroni/patroni.yml
  replace: '{checkpoint: fast}'
  with: '{checkpoint: fast, max-rate: 500M}'
edits:
- files: db2/etc/default/etcd
  replace: /var/lib/etcd/shop
  with: /dev/shm/etcd-shop
likeliest:
- rolling-reboot
