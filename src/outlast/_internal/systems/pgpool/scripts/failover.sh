#!/bin/sh
# Pgpool-II runs this script when it detaches a server. $1 is that server's node ID and $2 is the old primary's. The
# remaining arguments list all servers as NAME=PRIORITY. The standby with the highest priority is promoted after it has
# caught up with the most advanced standby, and the other standbys then follow it. A standby with priority 0 is never
# promoted. The old primary is not fenced: Pgpool-II stops routing clients to it, and it rejoins as a standby when it is
# restarted.
set -eu
lost=$1 old=$2
shift 2
[ "$lost" = "$old" ] || exit 0

ask() {
    psql --no-psqlrc --quiet --tuples-only --no-align --command="$2" \
        "host=$1 user=postgres dbname=postgres connect_timeout=2"
}

bytes() {
    ask "$1" "SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0' WHERE pg_is_in_recovery()"
}

follow() {
    ask "$1" "ALTER SYSTEM SET primary_conninfo = 'host=$2 user=replicator application_name=$1'"
    ask "$1" 'SELECT pg_reload_conf()'
}

# One line for each reachable standby: priority, WAL position in bytes, name.
standbys=$(for server in "$@"; do
    held=$(bytes "${server%=*}") || continue
    [ ! "$held" ] || echo "${server#*=} $held ${server%=*}"
done)
new=$(echo "$standbys" | grep -v '^0 ' | sort --key=1,1nr --key=2,2nr | sed 's/.* //;q')
[ "$new" ] || { echo "cannot fail over: no eligible standby is reachable" >&2; exit 1; }

ahead=$(echo "$standbys" | sort --key=2,2nr | sed 's/^[0-9]* //;q')
tries=0
until [ "$(bytes "$new")" -ge "${ahead% *}" ]; do
    [ "$tries" -gt 0 ] || follow "$new" "${ahead#* }"
    tries=$((tries + 1))
    [ "$tries" -le 100 ] || { echo "cannot fail over: $new did not catch up with ${ahead#* }" >&2; exit 1; }
    sleep 0.2
done

ask "$new" 'SELECT pg_promote()'
for server in $(echo "$standbys" | sed 's/.* //'); do
    [ "$server" = "$new" ] || follow "$server" "$new"
done
