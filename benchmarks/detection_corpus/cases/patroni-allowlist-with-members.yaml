cluster: patroni
title: db1's REST API admits only the cluster's members and an operator's host
harmless: true
hosts: []
edits:
- files: db1/etc/patroni/patroni.yml
  replace: |
    restapi:
  with: |
    restapi:
      allowlist: [127.0.0.1, 192.0.2.50]
      allowlist_include_members: true
