"""What the lines of the user's files mean in each format, and to which programs the files belong."""

import shutil

import pytest
from checkout import CHECKOUT

from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.suspects.access import changes_access
from outlast._internal.places.as_written.suspects.edits import LineEdit
from outlast._internal.places.as_written.suspects.files import (
    LinedFile,
    is_nested,
    read_lined_files,
    read_lines,
)

CLUSTERS = CHECKOUT / "benchmarks/detection_corpus/clusters"
PATRONI = ("patroni", "postgres")


@pytest.mark.parametrize("ending", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("file_format", "text", "code"),
    [
        ("pgbouncer", ";; streaming\n[pgbouncer]\n  # a\nx = 1 ; b", ["[pgbouncer]", "x = 1 ; b"]),
        ("postgresql", "\ufeff# a\nport=1#it's\nx = 'a # b' # 'c'", ["port=1", "x = 'a # b'"]),
        ("pgpool", "x = 'a # b'# c", ["x = 'a # b'"]),
        ("pg_hba", '# a\nlocal "a #b" all peer# c', ['local "a #b" all peer']),
        ("yaml", "# a\nx: a#b # it's\ny: 'c # d'\nz: | # e\n  # f", ["x: a#b", "y: 'c # d'", "z: |", "# f"]),
        ("pg_autoctl", "; a\n[x]\ny = b # c", ["[x]", "y = b # c"]),
        ("unit", "[Service]\n;; a\nExecStart=x \\\n# b\n y # c", ["[Service]", "ExecStart=x \\", "y # c"]),
        ("environment", "; a\nX=1 # b\nY='c\n# d'", ["X=1 # b", "Y='c", "# d'"]),
        ("haproxy", "# a\nglobal#it's\n node a\\#b", ["global", "node a\\#b"]),
        ("keepalived", '! a\nx { ! b\ny "c ! d" # e\n}', ["x {", 'y "c ! d"', "}"]),
        ("zookeeper", "! a\nx=1 # b", ["x=1 # b"]),
        ("consul", '// a\n/* b\nc */\nx = "http://d" // e', ['x = "http://d"']),
        ("crontab", " # a\n* * * * * root x # b", ["* * * * * root x # b"]),
        ("sysctl", "; a\nvm.x = 1 # b", ["vm.x = 1"]),
        ("shell", "#!/bin/sh\n#!/a\necho $# ' # b' # it's", ["#!/bin/sh", "echo $# ' # b'"]),
        ("shell", "case x in # a\nx) y\n;;\nesac", ["case x in", "x) y", ";;", "esac"]),
        ("shell", "ssh x <<END\n# a\ny\nEND", ["ssh x <<END", "y", "END"]),
        ("shell", "if x; then # it's\n# a", ["if x; then"]),
        ("", "# a\n;; b\nx y # c", ["x y"]),
    ],
)
def test_the_format_decides_what_is_a_comment(file_format, text, code, ending):
    lines = read_lines("/file", f"{text}\n".replace("\n", ending), file_format)
    assert [line.text for line in lines] == code


@pytest.mark.parametrize(
    ("file_format", "text", "parents", "name", "value"),
    [
        ("haproxy", "global\n  listen rw\nmode tcp", ("listen rw",), "mode", "tcp"),
        (
            "keepalived",
            "  vrrp_instance a\n{\nb { c }\n@db1 priority 9",
            ("vrrp_instance a",),
            "priority",
            "9",
        ),
        ("postgresql", "port = 1\n    wal_level 'replica'", (), "wal_level", "replica"),
        ("pgbouncer", "[databases]\na = b\n  * = host=db1", ("databases",), "*", "host=db1"),
        ("unit", '[Service]\nUser=a\n  Environment="X=1"', ("Service",), "X", "1"),
        ("consul", '{"ports": {\n"http": 8500}}', ("ports",), "http", "8500"),
        ("yaml", '"a":\n  b:\n  - c: 1\n    "d": "e"', ("a", "b", "-"), "d", "e"),
        ("yaml", "a: {\nb: 1,\nc: 2}", ("a",), "c", "2"),
        ("yaml", "a:\n  b: [\n  c: 2", ("a",), "c", "2"),
        ("shell", "if a; then\nb\nfi\n  export X='1'", (), "X", "1"),
    ],
)
def test_nesting_does_not_depend_on_indentation(file_format, text, parents, name, value):
    *others, last = read_lines("/file", text, file_format)
    assert (last.parents, last.name, last.value) == (parents, name, value)
    assert sum(is_nested(last, other) for other in others) == len(parents)


def test_only_a_complete_command_stands_alone():
    script = "echo done\na \\\n  b\nc |\n  d\nif e; then\nf\nfi\ng &\nh <<END\ni\nEND\nj 'k\nl\nm'\n"
    lines = read_lines("/script", script, "shell")
    assert [line.text for line in lines if not line.is_continued] == ["echo done", "f", "i"]


def test_a_rewritten_line_keeps_its_place_and_its_format():
    _heading, line = read_lines("/file", "[pgbouncer]\na = 1\n", "pgbouncer")
    new = line.rewritten("b = 2 # c\n")
    assert (new.index, new.parents, new.name, new.value) == (1, ("pgbouncer",), "b", "2 # c")


@pytest.mark.parametrize(
    ("file_format", "above", "old", "new", "is_access"),
    [
        ("postgresql", "", "primary_conninfo = 'host=db1 user=repl sslmode=prefer'", "", False),
        (
            "postgresql",
            "",
            "primary_conninfo = 'host=db1 user=a'",
            "primary_conninfo = 'host=db2 user=a'",
            False,
        ),
        ("postgresql", "", "syslog_ident = 'a'", "", False),
        ("postgresql", "", "restrict_nonsystem_relation_kind = 'view'", "", False),
        ("haproxy", "listen auth", "timeout client 1s", "", False),
        ("postgresql", "", "primary_conninfo = 'host=db1 sslmode=verify-full'", "", True),
        (
            "postgresql",
            "",
            "primary_conninfo = 'sslmode=require'",
            "primary_conninfo = 'sslmode=allow'",
            True,
        ),
        (
            "postgresql",
            "",
            "primary_conninfo = 'host=db1 user=a'",
            "primary_conninfo = 'host=db1 user=b'",
            True,
        ),
        ("postgresql", "", "listen_addresses = 'localhost'", "listen_addresses = '*'", True),
        ("pg_hba", "", "host all all ::1/128 reject", "", True),
        ("yaml", "pg_hba:", "- local a b reject\n- local all all peer", "- local all all peer", True),
        ("yaml", "", "listen-client-urls: http://db1:2379", "listen-client-urls: http://0.0.0.0:2379", True),
        ("haproxy", "listen rw", "tcp-request connection reject", "", True),
        ("unit", "[Service]", "ProtectSystem=strict", "", True),
        ("consul", "acl {", "enabled = true", "", True),
        ("shell", "", "cp open.conf pg_hba.conf", "", True),
    ],
)
def test_the_setting_that_changes_decides_on_access(file_format, above, old, new, is_access):
    def read(text):
        return [line for line in read_lines("/file", f"{above}\n{text}\n", file_format) if line.index]

    file = LinedFile("db1", "/file", "", (), is_script=file_format == "shell", role="", lines=read(old))
    assert changes_access(LineEdit(file, 1, read(old), read(new))) == is_access


def files_with(tmp_path, cluster, additions):
    """Return db2's and the pooler's files by path, after appending a text to some."""
    directory = shutil.copytree(CLUSTERS / cluster, tmp_path / "prod")
    for path, text in additions.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        with (directory / path).open("a") as file:
            file.write(f"{text}\n")
    files = read_lined_files(read_stack([str(directory)]))
    return {file.path: file for file in files if file.host in ("db2", "pool")}


@pytest.mark.parametrize("cluster", ["patroni", "repmgr", "pgpool", "pg_auto_failover"])
def test_only_the_files_of_the_host_itself_have_no_program(tmp_path, cluster):
    files = files_with(tmp_path, cluster, {})
    unowned = {path for path, file in files.items() if not file.programs and "sysctl" not in path}
    assert unowned - {"/etc/first-boot.sh", "/usr/local/bin/check-login"} == {
        "/etc/outlast/shared",
        "/etc/systemd/system-preset/50-stack.preset",
    }


def test_a_script_belongs_to_its_caller_but_a_configuration_that_it_names_does_not(tmp_path):
    files = files_with(
        tmp_path,
        "patroni",
        {
            "db2/etc/patroni/role-change.sh": '. "$(dirname "$0")/common"\n/etc/pgbouncer/switch.sh',
            "db2/etc/patroni/common": "X=1 # a",
            "db2/etc/pgbouncer/switch.sh": "#!/bin/sh\npsql -l\ntouch /etc/pgbouncer/pgbouncer.ini",
            "db2/var/lib/postgresql/.psqlrc": "\\timing on",
            "db2/home/admin/.psqlrc": "\\timing on",
        },
    )
    for path in ("/etc/patroni/common", "/etc/pgbouncer/switch.sh"):
        assert (files[path].programs, files[path].is_script) == (PATRONI, True)
    assert files["/etc/pgbouncer/pgbouncer.ini"].programs == ("pgbouncer",)
    assert files["/var/lib/postgresql/.psqlrc"].programs == PATRONI
    assert files["/home/admin/.psqlrc"].programs == ()


def test_included_files_have_the_program_and_the_format_of_their_includer(tmp_path):
    files = files_with(
        tmp_path,
        "repmgr",
        {
            "db2/etc/postgresql/15/main/postgresql.conf": "include_dir '/srv/tuning'",
            "db2/srv/tuning/a.conf": "work_mem=1MB#a",
            "pool/etc/pgbouncer/pgbouncer.ini": "%include /srv/limits",
            "pool/srv/limits": "max_db_connections = 1 # a",
        },
    )
    server, pooler = files["/srv/tuning/a.conf"], files["/srv/limits"]
    assert (server.programs, server.lines[0].value) == (("postgres",), "1MB")
    assert (pooler.programs, pooler.lines[0].value) == (("pgbouncer",), "1 # a")


def test_a_script_that_another_host_runs_over_ssh_belongs_to_its_caller(tmp_path):
    additions = {
        "db2/etc/repmgr/promote.sh": "ssh pool /opt/repoint",
        "db2/var/lib/postgresql/.ssh/config": "BatchMode yes",
        "pool/opt/repoint": "#!/bin/sh\ntrue",
    }
    files = files_with(tmp_path, "repmgr", additions)
    assert files["/opt/repoint"].programs == ("repmgrd",)
    assert files["/var/lib/postgresql/.ssh/config"].programs == ("repmgrd",)


def test_a_script_keeps_its_peers_on_the_only_host_that_calls_it(tmp_path):
    additions = {"db2/etc/keepalived/check-haproxy.sh": "/usr/local/bin/check-login db1 5432"}
    script = files_with(tmp_path, "patroni", additions)["/usr/local/bin/check-login"]
    assert (script.programs, script.role) == (("keepalived",), "node")
