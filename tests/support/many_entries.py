"""A sound Patroni cluster whose files name many ports, databases, logins and slots."""

import shutil

from checkout import CHECKOUT

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.places.as_written.reading.reader import describe

SERVERS = "".join(f"    server db{n} 192.0.2.1{n}:6432 check port 8008 inter 1s fall 2\n" for n in "123")
PORTS = f"""\
listen reads
    bind *:5001
    option httpchk GET /replica
{SERVERS}listen synchronous
    bind *:5002
    option httpchk GET /sync
{SERVERS}listen db1_only
    bind *:5011
    server db1 192.0.2.11:5432
"""
DATABASES = """\
billing = host=127.0.0.1 dbname=ledger
app_db1 = host=db1 dbname=appdb
"""
RULES = """\
    - host all alice 10.1.0.0/16 ident
    - host all office 10.2.0.0/16 scram-sha-256
    - host stock loader 192.0.2.0/24 scram-sha-256
"""
SLOTS = "slots: {db2: , barman: {type: physical}, orders: {database: ledger, plugin: pgoutput}}"


def edit(directory, files, old, new):
    paths = list(directory.glob(files))
    assert paths
    for path in paths:
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))


def many_entries(parent):
    directory = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", parent / "prod")
    parameters = "parameters: {wal_level: logical, archive_mode: 'on', archive_command: test -f %p}"
    for file, old, new in (
        ("haproxy.cfg", "listen primary", PORTS + "listen primary"),
        ("haproxy.cfg", "inter 3s", "inter 1s"),
        ("pgbouncer.ini", "[databases]\n", "[databases]\n" + DATABASES),
        ("userlist.txt", "\n", f'\n"batch" "example-batch"\n"hashed" "md5{"0" * 32}"\n'),
        ("patroni.yml", "  pg_hba:\n", "  pg_hba:\n" + RULES),
        ("patroni.yml", "ttl: 30", "ttl: 20"),
        ("patroni.yml", "retry_timeout: 10", "retry_timeout: 8"),
        ("patroni.yml", "loop_wait: 10", f"loop_wait: 2\n    {SLOTS}"),
        ("patroni.yml", "use_slots: true", f"use_slots: true\n      {parameters}"),
    ):
        edit(directory, f"**/{file}", old, new)
    return directory


def spec_of(directory):
    return ClusterSpec(**describe([str(directory)]))
