cluster: patroni
title: HAProxy keeps sessions to a lost primary open, so clients without timeouts hang
drift:
- files: db3/etc/haproxy/haproxy.cfg
  replace: balance roundrobin
  with: balance leastconn
- files: db3/etc/patroni/patroni.yml
  replace: '{checkpoint: fast}'
  with: '{checkpoint: fast, max-rate: 500M}'
edits:
- files: db*/etc/haproxy/haproxy.cfg
  replace: inter 1s fall 2 rise 1 on-marked-down shutdown-sessions
  with: inter 1s fall 2 rise 1
likeliest:
- client-without-timeouts-under-db2
