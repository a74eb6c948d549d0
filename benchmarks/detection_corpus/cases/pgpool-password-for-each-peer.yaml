cluster: pgpool
title: db3's password file lists its peers one by one
harmless: true
hosts: []
edits:
- files: db3/var/lib/postgresql/.pgpass
  replace: '*:5432:*:repl:example-repl'
  with: |-
    db1:5432:*:repl:example-repl
    db2:5432:*:repl:example-repl
