#!/bin/sh
# Pgpool-II runs this when it has given up a server. $1: that one's number, $2: the old primary's; then all servers,
# each as NAME=PRIORITY. The standby of the highest priority is promoted once it holds as much as any other, and the
# others follow it; 0 is never promoted. Nobody stops an old primary that still runs: Pgpool-II leads no client to it,
# and it follows when it is started again.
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

# A line for each standby that answers: priority, bytes of WAL, name.
standbys=$(for server in "$@"; do
    held=$(bytes "${server%=*}") || continue
    [ ! "$held" ] || echo "${server#*=} $held ${server%=*}"
done)
new=$(echo "$standbys" | grep -v '^0 ' | sort --key=1,1nr --key=2,2nr | sed 's/.* //;q')
[ "$new" ] || { echo "no standby that may lead answers: nobody is promoted" >&2; exit 1; }

ahead=$(echo "$standbys" | sort --key=2,2nr | sed 's/^[0-9]* //;q')
tries=0
until [ "$(bytes "$new")" -ge "${ahead% *}" ]; do
    [ "$tries" -gt 0 ] || follow "$new" "${ahead#* }"
    tries=$((tries + 1))
    [ "$tries" -le 100 ] || { echo "$new does not catch up with ${ahead#* }: nobody is promoted" >&2; exit 1; }
    sleep 0.2
done

ask "$new" 'SELECT pg_promote()'
for server in $(echo "$standbys" | sed 's/.* //'); do
    [ "$server" = "$new" ] || follow "$server" "$new"
done
