cluster: patroni
title: db3's pre_promote script ends with a false test, so it vetoes every promotion
hosts:
- db3
drift:
- files: db3/etc/patroni/patroni.yml
  replace: "  parameters:\n    unix"
  with: "  parameters:\n    work_mem: 8MB\n    unix"
- files: db1/etc/haproxy/haproxy.cfg
  replace: balance roundrobin
  with: balance leastconn
edits:
- files: db3/etc/patroni/patroni.yml
  replace: '  callbacks:'
  with: "  pre_promote: /etc/patroni/pre-promote.sh\n  callbacks:"
- files: db3/etc/patroni/pre-promote.sh
  create: '#!/bin/sh

    # No promotion during maintenance.

    [ -f /etc/patroni/maintenance ] && exit 1

    '
  executable: true
likeliest:
- tour-db2-to-db3
