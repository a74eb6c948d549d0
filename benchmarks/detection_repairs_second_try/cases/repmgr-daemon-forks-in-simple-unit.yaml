cluster: repmgr
title: db3's repmgrd forks in a simple unit and is cleaned up by systemd, so db3 never follows a new primary
hosts:
- db3
drift:
- files: db3/etc/postgresql/15/main/postgresql.conf
  append: 'log_min_duration_statement = 750ms

    '
- files: db1/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
edits:
- files: db3/etc/systemd/system/repmgrd.service
  replace: ' --daemonize=false'
  with: ''
likeliest:
- primary-power-off
