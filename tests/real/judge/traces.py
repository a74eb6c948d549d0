"""What ``outlast collect`` must not do: change a host, or copy a secret."""

from __future__ import annotations

import subprocess
from pathlib import Path

from judge.cluster import RealCluster
from judge.site import HOSTS

BUSY = (
    "var/log",
    "var/lib/etcd",
    "var/lib/postgresql/15/main",
    "var/lib/postgresql/.local",
    "var/lib/systemd",
)
"""The directories that a running cluster writes to by itself. Its settings among them are read with SQL."""

STATE = """
systemctl show --property=Id,InvocationID,NRestarts 'patroni*' 'postgresql*' etcd haproxy keepalived pgbouncer repmgrd \
  pgautofailover | paste - - - -
find /tmp /var/tmp /dev -maxdepth 1 ! -name pgbackrest ! -name 'systemd-private-*'
nft list ruleset
"""
CATALOG = """
select rolname, md5(r::text) from pg_authid r;
select datname from pg_database;
select slot_name from pg_replication_slots;
select s::text from pg_db_role_setting s;
select name, md5(setting) from pg_file_settings;
select pg_postmaster_start_time();
"""
APPLICATION = r"""
\connect shop
select (select count(*) from pg_class), (select count(*) from pg_proc), (select count(*) from orders);
"""


def snapshot(cluster: RealCluster) -> set[str]:
    """Return one line for each file, service and database object of each host."""
    lines = set()
    for host in cluster.hosts:
        lines |= {f"{host}: {line}" for line in _written_files(cluster.site.directory / host / "disk")}
        queries = CATALOG + APPLICATION if host in HOSTS else CATALOG
        state = f"{cluster.site.run(host, STATE)}\n{cluster.sql(host, queries)}"
        lines |= {f"{host}: {line}" for line in state.splitlines()}
    return lines


def _written_files(disk: Path) -> list[str]:
    """List the upper layer of a machine's disk, which has every file that differs from the image."""
    busy = [word for directory in BUSY for word in ("-path", f"./{directory}", "-prune", "-o")]
    find = ["find", ".", *busy, "!", "-type", "d", "-printf", "/%P %s %C@\n"]
    return subprocess.check_output(find, cwd=disk, text=True, timeout=60).splitlines()


def leaked_secrets(cluster: RealCluster, copy: Path) -> list[str]:
    return [
        f"{name} in {path.relative_to(copy)}"
        for path in copy.rglob("*")
        if path.is_file()
        for name, secret in cluster.secrets.items()
        if secret.encode() in path.read_bytes()
    ]
