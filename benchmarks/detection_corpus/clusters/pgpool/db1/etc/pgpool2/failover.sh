#!/bin/bash
# Promotes the standby that has received the most WAL.
failed=$1 primary=$2 failed_host=$3
nodes='db1 db2 db3'
pg_ctl='/usr/lib/postgresql/15/bin/pg_ctl -D /var/lib/postgresql/15/main'
[[ $failed == "$primary" ]] || exit 0

# If the old primary cannot be stopped, it still cannot commit once its standbys have left it.
timeout 2 ssh "postgres@$failed_host" sudo systemctl stop postgresql
best=-1
for node in $nodes; do
    [[ $node == "$failed_host" ]] && continue
    position=$(ssh -o ConnectTimeout=3 "postgres@$node" psql -qAt <<'END' | tail -n 1
ALTER SYSTEM SET primary_conninfo = '';
SELECT pg_reload_conf(), pg_sleep(0.3);
SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0';
END
    )
    if [[ $position =~ ^[0-9]+$ ]] && (( position > best )); then best=$position successor=$node; fi
done
[[ $successor ]] || exit 1
ssh -o ConnectTimeout=3 "postgres@$successor" $pg_ctl promote
