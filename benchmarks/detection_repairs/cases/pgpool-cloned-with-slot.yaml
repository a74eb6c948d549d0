cluster: pgpool
title: db3 was cloned with a physical slot that only db1 has, so it cannot stream from db2
hosts:
- db3
drift:
- files: db3/etc/first-boot.sh
  replace: 'set -e

    '
  with: 'set -eu

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db1/etc/pgpool2/follow.sh
  replace: ConnectTimeout=3
  with: ConnectTimeout=4
edits:
- files: db3/etc/first-boot.sh
  replace: -c fast -R
  with: -c fast -C -S db3 -R
likeliest:
- tour-db1-to-db2
