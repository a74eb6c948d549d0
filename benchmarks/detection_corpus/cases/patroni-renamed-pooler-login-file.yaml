cluster: patroni
title: db3's PgBouncer has another name for its login file, and larger pools
harmless: true
hosts: []
edits:
- files: db3/etc/pgbouncer/userlist.txt
  delete: true
- files: db3/etc/pgbouncer/logins.txt
  create: |
    "reporter" "example-report"
    "app" "example-app"
  executable: false
- files: db3/etc/pgbouncer/pgbouncer.ini
  replace: userlist.txt
  with: logins.txt
- files: db3/etc/pgbouncer/pgbouncer.ini
  append: |
    default_pool_size = 25
