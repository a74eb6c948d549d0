"""Shell scripts that only read a host, and the parser of their output, which is not trusted."""

from __future__ import annotations

import secrets
import shlex
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from outlast.errors import HostError, UnavailableError
from outlast.hosts.attached.transport import MachineAccess
from outlast.plugins._stack.local import output_of

TIMEOUT_S: Final = 90.0
Records = defaultdict[str, dict[str, str]]
"""Texts by kind and name."""

_PRELUDE: Final = r"""
export LC_ALL=C PYTHONDONTWRITEBYTECODE=1 PATH="$PATH:/usr/local/bin:/usr/sbin:/sbin"
cd /
record() { printf '\000%s %s %s\000' "$mark" "$1" "$2"; }
copy() {
  if [ ! -e "$1" ]; then case $(ls -d "$1" 2>&1) in *'Permission denied') record denied "$1";; esac
  elif [ ! -f "$1" ]; then :
  elif [ ! -r "$1" ]; then record denied "$1"
  elif [ -n "$(find -H "$1" -size +2048)" ]; then record omitted "$1"; echo 'it is larger than 1 MiB'
  elif od -An -tx1 -N512 "$1" | grep -q ' 00'; then record omitted "$1"; echo 'it is not text'
  elif grep -q 'BEGIN.*PRIVATE KEY' "$1"; then record omitted "$1"; echo 'it holds a private key'
  else
    [ -x "$1" ] && record executable "$1"
    [ -e "${1%/*}/PG_VERSION" ] && record data "$1"
    record file "$1"; cat "$1"
  fi
}
list() {
  for top; do
    if [ -d "$top" ] && [ ! -r "$top" ]; then record denied "$top"; fi
    find -L "$top" -type f | while IFS= read -r path; do record path "$path"; done
  done
}
"""
SURVEY: Final = r"""
record fact name; uname -n
record fact addresses; ip -o -4 addr show
record fact hosts; cat /etc/hosts
record fact homes; grep -E '^(root|postgres|pgpool|pgbouncer|repmgr|patroni):' /etc/passwd | cut -d: -f6
record fact commands; ls -d /usr/local/bin/* /usr/local/sbin/*
ps -A -o args= | grep -q '^postgres: .*wal *writer' && record fact primary
ps -A -o args= | grep -q '^postgres: .*wal *sender' && record fact sender
[ -e /dev/watchdog ] && record fact watchdog
programs='patroni|etcd|consul|zookeeper|postgres|postmaster|pg_ctl|repmgr|pgpool|pgbouncer|haproxy|keepalived'
programs="$programs|vip-manager|confd"
{
  ls /etc/init.d /etc/systemd/system /etc/systemd/system/*.wants /lib/systemd/system /usr/lib/systemd/system |
    grep -E "^($programs)[^.]*(\.service)?$"
  grep -lE "^ExecStart=.*($programs)" /etc/systemd/system/*.service
  ls -d /etc/postgresql/*/* | sed 's|/etc/postgresql/\(.*\)/|postgresql@\1-|'
} | sed 's|.*/||; s|\.service$||' | grep -v -e exporter -e '@$' | sort -u | while read -r unit; do
  record unit "$unit"
  systemctl is-enabled "$unit.service" </dev/null
  systemctl is-active "$unit.service" </dev/null
done
list /etc/patroni* /etc/etcd* /etc/consul* /etc/zookeeper/conf /etc/postgresql /etc/repmgr* /etc/pgpool* /etc/confd \
  /etc/pgbouncer /etc/haproxy /etc/keepalived /etc/vip-manager* /etc/pgbackrest* /etc/sysctl.d /etc/sysctl.conf \
  /etc/default/vip-manager* /etc/default/etcd /etc/first-boot.sh /var/lib/zookeeper/myid
for path in /etc/systemd/system/*.service.d/*.conf /usr/lib/systemd/system/*.service.d/*.conf; do
  record drop-in "$path"
done
"""
READ: Final = 'for path; do copy "$path"; done'
READ_SCRIPTS: Final = r"""
for path; do
  [ -f "$path" ] || continue
  if [ -x "$path" ] || [ "$(dd if="$path" bs=2 count=1)" = '#!' ]; then copy "$path"
  else record omitted "$path"; echo 'it is neither a script nor a known kind of configuration'; fi
done
"""
LIST: Final = 'list "$@"'
RESOLVE: Final = (
    'record fact hosts; for name; do echo "$(getent ahostsv4 "$name" | sed "s/ .*//;q") $name" & done; wait'
)
VERSIONS: Final = r"""
for program; do
  case $program in *haproxy) flag=-v;; *) flag=--version;; esac
  command -v "$program" >/dev/null && { record version "${program##*/}"; "$program" $flag 2>&1 | sed q; }
done
"""
LIVE: Final = (
    'record fact live; cat "$1/patroni.dynamic.json" || PATH="$PATH:$3" patronictl -c "$2" show-config'
)


async def ask(access: MachineAccess, script: str, arguments: Iterable[str] = ()) -> Records:
    """Run a script on a host and return its records. Raises HostError."""
    mark = secrets.token_hex(16)  # unpredictable, so that a file's content cannot pass for a record
    text = f"mark={mark}\nset -- {shlex.join(arguments)}\n{_PRELUDE}{{\n{script}\n}} </dev/null 2>/dev/null\n"
    try:
        out = await output_of(
            access.command(["sh", "-s"]), TIMEOUT_S, stdin=encoded(f"{text}record end ''\n")
        )
    except UnavailableError as error:
        raise HostError(
            f"cannot read {access.via}: {error.message}",
            hint="ssh must know the host's key, and neither ssh nor sudo may ask for a password",
        ) from None
    records: Records = defaultdict(dict)
    for record in out.decode(errors="surrogateescape").split(f"\0{mark} ")[1:]:
        header, _, content = record.partition("\0")
        kind, _, name = header.partition(" ")
        if name.isprintable():
            records[kind][name] = content
    if "end" not in records:
        raise HostError(
            f"cannot read {access.via}: the script did not finish", hint="log in as a user with a shell"
        )
    return records


def encoded(text: str) -> bytes:
    """Return the bytes of a text, including those that were not valid UTF-8."""
    return text.encode(errors="surrogateescape")
