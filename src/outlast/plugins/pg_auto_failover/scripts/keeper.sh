#!/bin/sh
# A server under pg_autoctl. The first makes the database, the others copy it. $1: the address of the first,
# $2: this one's; the rest: what pg_autoctl is told.
set -eu
first=$1 own=$2
shift 2
. /etc/outlast/passwords.sh

# pg_autoctl finds PostgreSQL's programs here, two of ours among them; they say why.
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
    echo "settings.sh was not applied in 300 attempts: restart this container" >&2
}
[ -e ~/settings-applied ] || apply_settings &

rm -rf "$PGDATA/postmaster.pid" /tmp/pg_autoctl  # of another life of this container: process numbers begin anew
exec pg_autoctl "$@"
