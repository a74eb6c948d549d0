#!/bin/sh
# Initializes the data directory and creates the roles. Runs once, on the first node.
# $1 is the base name of the configuration files in /etc/outlast.
set -eu
initdb --pgdata="$PGDATA" --username=postgres --encoding=UTF8 --data-checksums --auth=trust >/dev/null
cat "/etc/outlast/$1.conf" >>"$PGDATA/postgresql.conf"
pg_ctl --pgdata="$PGDATA" --wait --silent --options="-c listen_addresses='' -c synchronous_standby_names=''" start
psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --file="/etc/outlast/$1.sql" --username=postgres postgres
pg_ctl --pgdata="$PGDATA" --wait --silent stop
cp "/etc/outlast/$1.pg_hba.conf" "$PGDATA/pg_hba.conf"
