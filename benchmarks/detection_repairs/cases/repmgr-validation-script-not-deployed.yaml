cluster: repmgr
title: The failover validation script was never deployed, so every election is rerun
drift:
- files: db3/etc/repmgr.conf
  append: 'log_level=''NOTICE''

    '
- files: db2/etc/postgresql/15/main/postgresql.conf
  append: 'effective_cache_size = 6GB

    '
edits:
- files: db*/etc/repmgr.conf
  append: 'failover_validation_command=''/etc/repmgr/validate-failover.sh %n %a''

    '
likeliest:
- primary-power-off
