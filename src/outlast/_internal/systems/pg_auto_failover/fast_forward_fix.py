"""A workaround that lets pg_autoctl 2.0 promote a candidate that has fetched WAL from another standby.

Without it, promotion after ``fast_forward`` fails on PostgreSQL 13 and newer, for two reasons:

- pg_autoctl sets ``recovery_target_lsn`` to the end of the fetched WAL. No record starts there, so the target
  is never reached, and the server exits with "recovery ended before configured recovery target was reached".
- pg_autoctl removes ``standby.signal`` before it promotes. Even without the target, the server then exits
  with "could not remove file standby.signal".

After either exit, pg_autoctl restarts the server, which then accepts writes on the old primary's timeline.

The workaround wraps two programs that pg_autoctl calls. The ``postgres`` wrapper clears the target with
``-c``, which overrides the configuration file. The ``pg_ctl`` wrapper restores the signal file before it
promotes a server that is still in recovery. An empty ``recovery_target_lsn`` in postgresql.conf would not
work, because it conflicts with the other recovery target that pg_autoctl sets before a rewind.

Source: PostgreSQL's xlogrecovery.c, and ``StartupXLOG`` in xlog.c.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.hosts.base import Host
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.systems.pg_auto_failover import settings

FOLDER: Final = "pg-bin"
"""The directory on each host that holds the wrappers.

It also holds links to PostgreSQL's other programs, because pg_autoctl looks for all of them next to pg_ctl.
"""

PG_CTL: Final = """\
#!/bin/sh
# pg_ctl wrapper for pg_autoctl: restores standby.signal before promoting a server that is in recovery.
real=%s
for word in "$@"; do
    case $before in -D | --pgdata) data=$word ;; esac
    case $word in promote) promote=yes ;; esac
    before=$word
done
if [ "$promote" ] && [ -d "$data" ] && [ ! -e "$data/standby.signal" ]; then
    case $(LC_ALL=C "$real/pg_controldata" "$data") in
        *"in archive recovery"*) : >"$data/standby.signal" ;;
    esac
fi
exec "$real/pg_ctl" "$@"
"""

POSTGRES: Final = """\
#!/bin/sh
# postgres wrapper for pg_autoctl: starts a standby without a recovery target while it fetches missing WAL.
real=%s
for word in "$@"; do
    case $before in -D) data=$word ;; esac
    before=$word
done
if [ "$data" ] && grep -qs '^recovery_target_lsn' "$data/postgresql-auto-failover-standby.conf"; then
    set -- "$@" -c recovery_target_lsn=
fi
exec "$real/postgres" "$@"
"""

OURS: Final = {"pg_ctl": PG_CTL, "postgres": POSTGRES}


async def programs(spec: ClusterSpec, host: Host, install: PostgresInstall) -> str:
    """Return the directory in which pg_autoctl should find PostgreSQL's programs on a host.

    If the workaround is enabled, return the directory of the wrapper scripts, and create it on first use.
    """
    if not settings.pace(spec)["mend_fast_forward"]:
        return str(install.bin_dir)
    folder = host.folder / FOLDER
    if not (folder / "pg_ctl").exists():
        folder.mkdir(exist_ok=True)
        folder.chmod(0o755)
        for program in install.programs():
            link = folder / program.name
            if program.name not in OURS and not link.is_symlink():
                link.symlink_to(program)
        # write pg_ctl last, because its presence marks the directory as complete
        for name, script in sorted(OURS.items(), reverse=True):
            await host.put(f"{FOLDER}/{name}", (script % _quoted(str(install.bin_dir))).encode(), 0o755)
    return str(folder)


def _quoted(path: str) -> str:
    """Quote a path for the shell."""
    return "'" + path.replace("'", "'\\''") + "'"
