cluster: repmgr
title: db2 leaves itself out of its list of synchronous standbys
harmless: true
hosts: []
edits:
- files: db2/etc/postgresql/15/main/postgresql.conf
  replace: (db1, db2, db3)
  with: (db3, db1)
