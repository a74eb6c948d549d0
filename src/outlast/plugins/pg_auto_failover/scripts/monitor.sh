#!/bin/sh
# pg_auto_failover's monitor: made at its first start, run at any other. $@: what pg_autoctl is told.
set -eu
. /etc/outlast/passwords.sh
[ -e "$PGDATA/PG_VERSION" ] || sh /etc/outlast/create-cluster.sh monitor
rm -rf "$PGDATA/postmaster.pid" /tmp/pg_autoctl  # of another life of this container: process numbers begin anew
exec pg_autoctl "$@"
