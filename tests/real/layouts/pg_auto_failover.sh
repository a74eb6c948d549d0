# pg_auto_failover from Debian's packages, as its manual describes under "Installing" and "Security".
# The monitor is set up first, and then each node in turn. Clients list all three nodes in their connection string.
systemctl disable --quiet etcd haproxy keepalived pgbouncer patroni repmgrd
pg_dropcluster 15 main

cd /
export PGDATA=/var/lib/postgresql/15/main
as_postgres() { runuser -u postgres -- "$@"; }
sql() { as_postgres psql -Xq -v ON_ERROR_STOP=1; }
install -d -o postgres -g postgres "$(dirname $PGDATA)"
options=(--hostname "$name" --auth scram-sha-256 --ssl-self-signed --pgctl /usr/lib/postgresql/15/bin/pg_ctl)

if [ "$name" = monitor ]; then
  as_postgres pg_autoctl create monitor "${options[@]}"
else
  # Before a base backup, pg_autoctl logs in without replication.password.
  install -o postgres -g postgres -m 600 /dev/stdin ~postgres/.pgpass <<< "*:*:*:pgautofailover_replicator:$REPLICATION_PASSWORD"
  as_postgres pg_autoctl create postgres "${options[@]}" --name "$name" --dbname shop \
    --monitor "postgres://autoctl_node:$MONITOR_PASSWORD@monitor:5432/pg_auto_failover?sslmode=require"
  as_postgres pg_autoctl config set replication.password "$REPLICATION_PASSWORD" > /dev/null
  as_postgres pg_autoctl config set timeout.network_partition_timeout 10
fi
if [ "$name" = monitor ] || [ "$name" = db1 ]; then
  # pg_autoctl takes a quarter of the memory, which these machines share. The standbys copy db1's files.
  echo 'shared_buffers = 128MB' >> $PGDATA/postgresql.conf
fi
# pg_rewind uses the database postgres, which pg_autoctl's own rules do not cover.
[ "$name" != db1 ] || cat >> $PGDATA/pg_hba.conf <<'END'
hostssl shop all 192.0.2.0/24 scram-sha-256
hostssl postgres pgautofailover_replicator 192.0.2.0/24 scram-sha-256
END

as_postgres pg_autoctl -q show systemd > /etc/systemd/system/pgautofailover.service
systemctl daemon-reload
systemctl enable --quiet --now pgautofailover
timeout 60 sh -c 'until pg_isready -q; do sleep 0.5; done'

case $name in
monitor) sql <<END
alter user autoctl_node password '$MONITOR_PASSWORD';
alter system set pgautofailover.health_check_period = '2s';
alter system set pgautofailover.health_check_timeout = '2s';
alter system set pgautofailover.health_check_retry_delay = '1s';
alter system set pgautofailover.node_considered_unhealthy_timeout = '10s';
alter system set pgautofailover.primary_demote_timeout = '15s';
select pg_reload_conf();
END
;;
db1) sql <<< "alter user pgautofailover_replicator password '$REPLICATION_PASSWORD'";;
esac
