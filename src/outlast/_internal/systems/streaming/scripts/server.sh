#!/bin/sh
# Runs PostgreSQL as the primary, or as a standby of the current primary. $1 is the initial primary. The remaining
# arguments are the other nodes.
set -eu
first=$1
. /etc/outlast/passwords.sh

primary=
for peer in "$@"; do
    if [ "$(psql --no-psqlrc --tuples-only --no-align "host=$peer user=postgres dbname=postgres connect_timeout=2" \
            --command='SELECT pg_is_in_recovery()' 2>/dev/null)" = f ]; then
        primary=$peer
    fi
done

copy() {
    until pg_isready --quiet --host="$1"; do sleep 1; done
    find "$PGDATA" -mindepth 1 -delete
    pg_basebackup --pgdata="$PGDATA" --checkpoint=fast --write-recovery-conf \
        --dbname="host=$1 user=replicator application_name=$HOSTNAME"
}

if [ ! -e "$PGDATA/PG_VERSION" ]; then
    if [ "$first" = "$HOSTNAME" ] && [ ! "$primary" ]; then
        sh /etc/outlast/create-cluster.sh server
    else
        copy "${primary:-$first}"
    fi
elif [ "$primary" ]; then
    # Another node is the primary. Rejoin as a standby, and discard any WAL that was never replicated.
    rm -f "$PGDATA/postmaster.pid" "$PGDATA/standby.signal"
    if pg_rewind --target-pgdata="$PGDATA" --source-server="host=$primary user=postgres dbname=postgres"; then
        touch "$PGDATA/standby.signal"
        echo "primary_conninfo = 'host=$primary user=replicator application_name=$HOSTNAME'" >>"$PGDATA/postgresql.auto.conf"
    else
        copy "$primary"
    fi
fi
rm -f "$PGDATA/postmaster.pid"  # stale after a container restart, which reuses PIDs
exec postgres -D "$PGDATA"
