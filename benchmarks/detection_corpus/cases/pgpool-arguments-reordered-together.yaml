cluster: pgpool
title: db2's follow command and its script both use another order of arguments
harmless: true
hosts: []
edits:
- files: db2/etc/pgpool2/pgpool.conf
  replace: '%d %h %H'
  with: '%H %h %d'
- files: db2/etc/pgpool2/follow.sh
  replace: id=$1 standby=$2 primary=$3
  with: primary=$1 standby=$2 id=$3
