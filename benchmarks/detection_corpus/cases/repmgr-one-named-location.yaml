cluster: repmgr
title: All nodes name the same location
harmless: true
hosts: []
edits:
- files: db?/etc/repmgr.conf
  append: |
    location='rack-a'
