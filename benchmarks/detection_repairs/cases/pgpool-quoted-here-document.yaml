cluster: pgpool
title: The follow script's here-document was quoted on ShellCheck's advice, so standbys get an empty host
drift:
- files: db2/etc/pgpool2/follow.sh
  replace: ConnectTimeout=3
  with: ConnectTimeout=4
- files: db2/etc/pgpool2/pool_passwd
  append: 'grafana:TEXTexample-grafana

    '
- files: db1/etc/pgpool2/pgpool.conf
  append: 'relcache_size = 512

    '
edits:
- files: db*/etc/pgpool2/follow.sh
  replace: <<END
  with: <<'END'
likeliest:
- primary-power-off
