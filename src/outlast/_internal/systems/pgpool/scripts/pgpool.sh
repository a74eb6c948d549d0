#!/bin/sh
# Runs Pgpool-II with passwords from the environment. Pgpool-II logs in to the servers on behalf of its clients. The
# arguments are the host names of all servers.
set -eu
. /etc/outlast/passwords.sh
cd "$HOME"
cp /etc/outlast/pgpool.conf /etc/outlast/pool_hba.conf .
sed 's/^\*:\*:\*:\([^:]*\):/\1:TEXT/' .pgpass >pool_passwd
echo "pcpadmin:$(printf %s "$PCP_PASSWORD" | md5sum | cut -d' ' -f1)" >pcp.conf
if [ ! -e pgpool_status ]; then
    # On the first start, wait for the servers to be created. Otherwise Pgpool-II would detach them and fail over.
    deadline=$(($(date +%s) + 600))
    for server in "$@"; do
        until pg_isready --quiet --host="$server"; do
            if [ "$(date +%s)" -ge "$deadline" ]; then
                echo "$server did not start within 10 minutes; check its log, then restart this container" >&2
                exit 1
            fi
            sleep 1
        done
    done
fi
rm -f /tmp/pgpool.pid /tmp/.s.PGSQL.*  # stale after a container restart
exec pgpool -n -f pgpool.conf -a pool_hba.conf -F pcp.conf
