#!/bin/sh
# Runs PostgreSQL under pg_autoctl. The first node creates the database, and the other nodes clone it. $1 is the first
# node's address and $2 is this node's address. The remaining arguments are passed to pg_autoctl.
set -eu
first=$1 own=$2
shift 2
. /etc/outlast/passwords.sh

# pg_autoctl looks for the PostgreSQL binaries here. pg_ctl and postgres are wrappers; see the comments in them.
mkdir -p ~/bin
ln -sf /usr/lib/postgresql/*/bin/* ~/bin
for program in pg_ctl postgres; do
    rm ~/bin/$program
    install --mode=0755 /etc/outlast/$program ~/bin
done
export PATH="$HOME/bin:/usr/bin:/bin"

if [ ! -e "$PGDATA/PG_VERSION" ]; then
    if [ "$first" = "$own" ]; then
        sh /etc/outlast/create-cluster.sh server
    else
        until pg_isready --quiet --host="$first"; do sleep 1; done
    fi
fi

apply_settings() {
    state="$HOME/.local/share/pg_autoctl$PGDATA/pg_autoctl"
    for _ in $(seq 300); do
        sleep 2
        # Until the node is initialised, pg_autoctl overwrites its configuration, and a reload signals every process.
        # The monitor refuses changes during a transition.
        if [ -e "$state.state" ] && [ ! -e "$state.init" ] && pg_isready --quiet --host=127.0.0.1 \
                && sh /etc/outlast/settings.sh; then
            touch ~/settings-applied
            return
        fi
    done
    echo "could not apply settings.sh after 300 attempts; restart this container" >&2
}
[ -e ~/settings-applied ] || apply_settings &

rm -rf "$PGDATA/postmaster.pid" /tmp/pg_autoctl  # stale after a container restart, which reuses PIDs
exec pg_autoctl "$@"
