# repmgr from Debian's packages, as its manual describes: asynchronous, with automatic failover.
# Clients list all three hosts in their connection string.
systemctl disable --quiet etcd haproxy keepalived pgbouncer patroni

cat > /etc/postgresql/15/main/conf.d/replication.conf <<'END'
listen_addresses = '*'
shared_preload_libraries = 'repmgr'
wal_log_hints = on
wal_keep_size = 512MB
END
cat >> /etc/postgresql/15/main/pg_hba.conf <<'END'
host    replication     repmgr          192.0.2.0/24            scram-sha-256
host    all             all             192.0.2.0/24            scram-sha-256
END
# A former primary must not start at boot, or it would be a second primary.
echo manual > /etc/postgresql/15/main/start.conf
install -o postgres -g postgres -m 600 /dev/stdin ~postgres/.pgpass <<< "*:*:*:repmgr:$REPLICATION_PASSWORD"

cat > /etc/repmgr.conf <<END
node_id=$number
node_name='$name'
conninfo='host=$name user=repmgr dbname=repmgr connect_timeout=2 tcp_user_timeout=4000'
data_directory='/var/lib/postgresql/15/main'
pg_bindir='/usr/lib/postgresql/15/bin'
log_file='/var/log/postgresql/repmgr.log'

failover='automatic'
priority=$((110 - 10 * number))
reconnect_attempts=3
reconnect_interval=3
promote_command='/usr/bin/repmgr standby promote -f /etc/repmgr.conf --log-to-file'
follow_command='/usr/bin/repmgr standby follow -f /etc/repmgr.conf --log-to-file --upstream-node-id=%n'
standby_follow_restart=true

service_start_command='sudo systemctl start postgresql@15-main'
service_stop_command='sudo systemctl stop postgresql@15-main'
service_restart_command='sudo systemctl restart postgresql@15-main'
service_reload_command='sudo systemctl reload postgresql@15-main'
END
sed -i -e 's/^REPMGRD_ENABLED=no/REPMGRD_ENABLED=yes/' -e 's|^#REPMGRD_CONF=.*|REPMGRD_CONF="/etc/repmgr.conf"|' \
  -e 's/^#REPMGRD_OPTS=.*/REPMGRD_OPTS="--daemonize=false"/' /etc/default/repmgrd
for verb in start stop restart reload; do
  echo "postgres ALL=(root) NOPASSWD: /usr/bin/systemctl $verb postgresql@15-main"
done > /etc/sudoers.d/postgres
chmod 440 /etc/sudoers.d/postgres

# A switchover logs in to the primary.
install -d -o postgres -g postgres -m 700 ~postgres/.ssh
install -o postgres -g postgres -m 600 /dev/stdin ~postgres/.ssh/id_ed25519 <<< "$POSTGRES_PRIVATE_KEY"
ssh-keygen -y -f ~postgres/.ssh/id_ed25519 > ~postgres/.ssh/authorized_keys
echo "db1,db2,db3 $(cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub)" > ~postgres/.ssh/known_hosts
chown postgres: ~postgres/.ssh/*
systemctl daemon-reload
