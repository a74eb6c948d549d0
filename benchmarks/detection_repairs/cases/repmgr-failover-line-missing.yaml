cluster: repmgr
title: db3 lacks failover=automatic, so it neither takes over nor follows, and commits wait
hosts:
- db3
drift:
- files: db3/etc/repmgr.conf
  append: 'log_status_interval=600

    '
- files: db1/etc/repmgr/promote.sh
  replace: 'set -e

    '
  with: 'set -e

    echo "promotion started at $(date)"

    '
edits:
- files: db3/etc/repmgr.conf
  replace: 'failover=automatic

    '
  with: ''
likeliest:
- primary-power-off
