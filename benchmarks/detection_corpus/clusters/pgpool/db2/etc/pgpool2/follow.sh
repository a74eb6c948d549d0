#!/bin/bash
# Points a running standby at the new primary. A former primary stays detached.
set -e
id=$1 standby=$2 primary=$3
/usr/lib/postgresql/15/bin/pg_isready -q -t 2 -h "$standby" || exit 0
ssh -o ConnectTimeout=3 "postgres@$standby" bash -e <<END
test -f /var/lib/postgresql/15/main/standby.signal
psql -c "ALTER SYSTEM SET primary_conninfo = 'host=$primary user=repl application_name=$standby'"
sudo systemctl reload postgresql
END
pcp_attach_node -w -h localhost -U pgpool -n "$id"
