#!/bin/sh
# Pgpool-II, with its passwords from the environment. It logs in to the servers in its clients' names.
# Arguments: all servers.
set -eu
. /etc/outlast/passwords.sh
cd "$HOME"
cp /etc/outlast/pgpool.conf /etc/outlast/pool_hba.conf .
sed 's/^\*:\*:\*:\([^:]*\):/\1:TEXT/' .pgpass >pool_passwd
echo "pcpadmin:$(printf %s "$PCP_PASSWORD" | md5sum | cut -d' ' -f1)" >pcp.conf
if [ ! -e pgpool_status ]; then
    # At its first start the servers are still being made. It would give them up, and fail over.
    deadline=$(($(date +%s) + 600))
    for server in "$@"; do
        until pg_isready --quiet --host="$server"; do
            if [ "$(date +%s)" -ge "$deadline" ]; then
                echo "$server has not come up in 10 minutes: see its log, then start this container again" >&2
                exit 1
            fi
            sleep 1
        done
    done
fi
rm -f /tmp/pgpool.pid /tmp/.s.PGSQL.*  # of another life of this container
exec pgpool -n -f pgpool.conf -a pool_hba.conf -F pcp.conf
