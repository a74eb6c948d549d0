#!/bin/sh
# Runs the pg_auto_failover monitor, and creates it on the first start. All arguments are passed to pg_autoctl.
set -eu
. /etc/outlast/passwords.sh
[ -e "$PGDATA/PG_VERSION" ] || sh /etc/outlast/create-cluster.sh monitor
rm -rf "$PGDATA/postmaster.pid" /tmp/pg_autoctl  # stale after a container restart, which reuses PIDs
exec pg_autoctl "$@"
