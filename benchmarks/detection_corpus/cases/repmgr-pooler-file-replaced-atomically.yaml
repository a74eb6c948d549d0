cluster: repmgr
title: db3's promote script uploads the pooler's file under another name and then renames it
harmless: true
hosts: []
edits:
- files: db3/etc/repmgr/promote.sh
  replace: |
    pool:/etc/pgbouncer/primary.ini
  with: |
    pool:/etc/pgbouncer/primary.new
    ssh postgres@pool mv /etc/pgbouncer/primary.new /etc/pgbouncer/primary.ini
