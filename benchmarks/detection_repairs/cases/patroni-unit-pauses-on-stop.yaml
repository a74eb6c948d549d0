cluster: patroni
title: The unit pauses the cluster when Patroni stops, and nothing resumes it, so PostgreSQL stays down after a reboot
drift:
- files: db2/etc/keepalived/keepalived.conf
  replace: 'global_defs {

    '
  with: "global_defs {\n    router_id shop_rack_b\n"
- files: db3/etc/haproxy/haproxy.cfg
  replace: maxconn 1000
  with: maxconn 1200
edits:
- files: db*/etc/systemd/system/patroni.service
  replace: KillMode=
  with: 'ExecStop=-/usr/bin/patronictl -c /etc/patroni/patroni.yml pause

    KillMode='
likeliest:
- rolling-reboot
