"""The real programs judge the parsers of postgresql.conf and pg_hba.conf, and the table of parameters."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from plain_servers import PlainServers, plain_servers
from program import ORDINARY
from skips import needs

from outlast._internal.deployment.formats.conf import conf_values, parse_conf, with_assignment
from outlast._internal.deployment.formats.conf_units import as_boolean, as_number
from outlast._internal.deployment.formats.hba import REPLICATION, hba_lines, parse_rule
from outlast._internal.deployment.formats.standby_names import is_valid_list
from outlast._internal.deployment.model.parameter_types import parameter_types
from outlast._internal.postgres.builds.install import find

LINES = r"""
cluster_name = plain
Cluster_Name	plain-1.2:3/x  # a comment
cluster_name'tight'
cluster_name = 'it''s # not \'a\' comment\\'
cluster_name = '\101\x'
cluster_name = ''
cluster_name = 10abc
cluster_name = -1.5e3
cluster_name = 0x1Fg
cluster_name = a.b.c
cluster_name = a.b
cluster_name = 10.0.0.1
cluster_name = 1.5GB
cluster_name = 10 s
cluster_name = /srv
cluster_name = *
cluster_name = a,b
cluster_name = "double"
cluster_name = 'open
cluster_name = 'one' 'two'
cluster_name = 'ended';
cluster_name == x
cluster_name =
cluster_name
cluster_name: x
a.b.c = 1
[section]
; comment
""".strip().split("\n")
VALUES = {
    "fsync": ["on", "OF", "o", "t", "tru", "ye", "n", "0", "2", "enabled", ""],
    "wal_sender_timeout": [
        "90",
        "1min",
        "1.5 s",
        "1m",
        "1S",
        "2500us",
        "010",
        "09",
        "0x10",
        "1e3",
        "-1",
        "30d",
        "1MB",
    ],
    "temp_buffers": ["1GB", "1gb", "1024", "819200B", "1 MB", "1s", "1"],
    "max_connections": ["50", "50.4", "50s", "0", "many"],
    "synchronous_commit": ["Remote_Apply", "yes", "0", "of", "t", "remote"],
    "wal_level": ["hot_standby", "archive", "logical", "replication"],
    "log_min_messages": ["debug", "DEBUG1", "verbose"],
}
STANDBY_LISTS = [
    "a",
    "*",
    'ANY 1 (a, "b-1")',
    "first 2(a,b)",
    "2 (*)",
    "1",
    "a$1",
    "db-1",
    "a.b",
    "0 (a)",
    "any (a)",
    "a b",
    "a,",
    "any",
    "1a",
]
RULES = r"""
host all all 10.0.0.0/8 md5
host "my db",other +group,app all scram-sha-256
host all app, other samenet password
host all app ,other samenet password
host "a#b" "c""d" 10.0.0.1/32 md5  # a comment
host all all \
  10.0.0.0 255.0.0.0 \
  md5
# a comment that goes on \
nonsense
host all all 10.0.0.0 255.0.255.0 md5
host all all 0/0 md5
host all all 10.1/16 md5
host all all 10.0.0.256/24 md5
host all all fe80::1/129 md5
host all "/^app\d{1,2}$" ::0/0 md5
host,hostssl all all all md5
host all all all md5,trust
Host all all all md5
local all all peer map=mine
local all all gss
hostssl all all all md5 clientcert=1
hostssl all all all md5 clientcert=0
hostssl all all all md5 clientcert=verify-ca
hostssl all all all cert clientcert=verify-ca
hostssl all all all cert clientcert="verify-full",clientname=DN map=mine
hostssl all all all cert clientname=dn
hostnossl all all all md5 clientcert=verify-full
include_if_exists absent.conf
"""
LOGINS = [("postgres", "app"), ("postgres", "postgres"), (REPLICATION, "postgres")]
ADMITTING = [
    "host all all 127.0.0.0 255.0.0.0",
    "host all all 127.0.0.2/31",
    "host all all ::/0",
    'host "all" all all',
    'host all "all" all',
    'host "replication" all all',
    "host replication all all",
    "host sameuser all all",
    'host template1,"postgres" nobody,app all',
    "host all /^a.p$ all",
    "host /^post all all",
    "local all all",
]


def shown_by_postgres(directory: Path, text: str, name: str) -> str | None:
    """Return a parameter's value, or None if PostgreSQL refuses the file."""
    (directory / "postgresql.conf").write_text(text)
    argv = [
        *(ORDINARY if os.geteuid() == 0 else []),
        find(None).bin_dir / "postgres",
        "-D",
        directory,
        "-C",
        name,
    ]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    return result.stdout.removesuffix("\n") if result.returncode == 0 else None


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    with plain_servers(tmp_path_factory.mktemp("servers"), tls=True) as running:
        yield running


@pytest.mark.parametrize("text", LINES)
def test_postgresql_reads_a_line_as_the_parser_does(tmp_path: Path, text: str) -> None:
    (line,) = parse_conf(text)
    assert shown_by_postgres(tmp_path, text, "cluster_name") == (None if line.error else line.value)


@needs("pgpool")
@pytest.mark.parametrize("name", ["a # b", "back\\\\slash", "it's"])
def test_pgpool_reads_a_string_as_the_parser_does(tmp_path: Path, name: str) -> None:
    """Pgpool-II names the pid file that it cannot create, and exits before it opens a port."""
    text = with_assignment("", "pid_file_name", f"{tmp_path}/absent/{name}", "pgpool")
    (file := tmp_path / "pgpool.conf").write_text(text)
    result = subprocess.run(
        ["pgpool", "-n", "-f", file], capture_output=True, text=True, check=False, timeout=60
    )
    assert f'could not open pid file "{parse_conf(text, "pgpool")[0].value}"' in result.stderr


@pytest.mark.parametrize("value", ["word", "1st", "1a2", "it's", "back\\slash", "a.b", "a # b", "", 7, 1e-07])
def test_postgresql_reads_back_what_the_editor_writes(tmp_path: Path, value: object) -> None:
    text = with_assignment("cluster_name = old  # kept\n", "cluster_name", value)
    assert shown_by_postgres(tmp_path, text, "cluster_name") == str(value)


def test_postgresql_reads_includes_in_the_same_order(tmp_path: Path) -> None:
    texts = {
        "postgresql.conf": "port = 1\ninclude_dir 'conf.d'\ninclude_if_exists = 'absent.conf'\n",
        "conf.d/B.conf": "port = 2\n",
        "conf.d/a.conf": "port = 3\ninclude '../last'\n",
        "last": "port = 4\n",
        **dict.fromkeys(
            ("conf.d/z.conf.bak", "conf.d/z/z.conf", "conf.d/.z.conf"), "port = 5\nwork_mem = bad\n"
        ),
    }
    files = {str(tmp_path / name): text for name, text in texts.items()}
    for path, text in files.items():
        Path(path).parent.mkdir(exist_ok=True)
        Path(path).write_text(text)
    port = shown_by_postgres(tmp_path, texts["postgresql.conf"], "port")
    assert conf_values(str(tmp_path / "postgresql.conf"), files, files.__getitem__) == {"port": port}


@pytest.mark.parametrize(("name", "value"), [(name, value) for name in VALUES for value in VALUES[name]])
def test_postgresql_gives_a_value_the_same_meaning(tmp_path: Path, name: str, value: str) -> None:
    major = int(find(None).version.split(".")[0])
    form = next(form for form in parameter_types()[name] if form.applies_to(major))
    shown = shown_by_postgres(tmp_path, f"{name} = '{value}'", name)
    assert (shown is None) == bool(form.objection(value))
    if shown and form.kind == "Integer":
        assert as_number(value, form.unit) == int(shown)
    elif shown and form.kind == "Bool":
        assert as_boolean(value) == (shown == "on")


@pytest.mark.parametrize("names", STANDBY_LISTS)
def test_postgresql_accepts_the_same_lists_of_standbys(tmp_path: Path, names: str) -> None:
    shown = shown_by_postgres(tmp_path, f"synchronous_standby_names = '{names}'", "port")
    assert is_valid_list(names) == (shown is not None)


def test_the_table_accepts_every_choice_of_the_server(servers: PlainServers) -> None:
    rows = servers.sql("SELECT lower(name), unnest(enumvals) FROM pg_settings WHERE context <> 'internal'")
    known = [(name, choice) for name, choice in rows if name in parameter_types()]
    assert len(known) > 100
    assert [row for row in known if all(form.objection(row[1]) for form in parameter_types()[row[0]])] == []


def test_postgresql_loads_the_same_rules(servers: PlainServers) -> None:
    (servers.folder / "db1/pg_hba.conf").write_text(RULES)
    rows = servers.sql(
        "SELECT line_number, database, user_name, auth_method FROM pg_hba_file_rules WHERE auth_method IS NOT NULL"
    )
    loaded = []
    for number, line in hba_lines(RULES):
        try:
            rule = parse_rule(line, find(None, tls=True).major)
        except ValueError:
            continue
        if rule:
            loaded.append((number, rule.databases, [user.strip('"') for user in rule.users], rule.method))
    assert loaded == rows


@pytest.mark.parametrize("start", ADMITTING)
def test_postgresql_admits_the_logins_that_a_rule_covers(servers: PlainServers, start: str) -> None:
    (servers.folder / "db2/pg_hba.conf").write_text(f"{start} trust\n")
    servers.stop("db2")
    servers.start("db2")
    rule = parse_rule(f"{start} trust", find(None, tls=True).major)
    for database, user in LOGINS:
        dsn = servers.dsn("db2", user=user) + (" replication=true" if database == REPLICATION else "")
        try:
            psycopg.connect(dsn).close()
        except psycopg.OperationalError as error:
            assert "no pg_hba.conf entry" in str(error)
            is_admitted = False
        else:
            is_admitted = True
        assert (rule.covers_address("127.0.0.1") and rule.covers_login(database, user)) is is_admitted
