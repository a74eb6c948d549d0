cluster: pgpool
title: The failover script promotes with a trigger file, which no standby is set to watch
drift:
- files: db2/etc/pgpool2/follow.sh
  replace: ConnectTimeout=3
  with: ConnectTimeout=4
- files: db2/etc/first-boot.sh
  replace: 'set -e

    '
  with: 'set -eu

    '
edits:
- files: db*/etc/pgpool2/failover.sh
  replace: $pg_ctl promote
  with: touch /var/lib/postgresql/15/main/failover.trigger
likeliest:
- primary-power-off
