cluster: patroni
title: db2's HAProxy checks /read-write, in the newer syntax
harmless: true
hosts: []
edits:
- files: db2/etc/haproxy/haproxy.cfg
  replace: |2
        option httpchk GET /primary
  with: |2
        option httpchk
        http-check send meth OPTIONS uri /read-write
        http-check expect status 200
