"""A file is an error if its program cannot read it as it is saved. Either way, its settings are reviewed."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.review.files import corrected_files, review_files
from outlast.sdk import ClusterSpec

WAYS = {
    "BOM": lambda content: b"\xef\xbb\xbf" + content,
    "BOM and comment": lambda content: b"\xef\xbb\xbf# a comment\n" + content,
    "CRLF": lambda content: content.replace(b"\n", b"\r\n"),
    "CR": lambda content: content.replace(b"\n", b"\r"),
    "UTF-16": lambda content: content.decode().encode("utf-16"),
    "cp1252": lambda content: content + b"# caf\xe9\n",
    "appended UTF-16": lambda content: content + "a = 1\r\n".encode("utf-16-le"),
}
PATRONI, UNIT = "etc/patroni/patroni.yml", "etc/systemd/system/patroni.service"
CHECK, CALLBACK = "etc/keepalived/check-haproxy.sh", "etc/patroni/role-change.sh"


def save(path, way):
    path.write_bytes(WAYS[way](path.read_bytes()))


def replace(path, old, new):
    path.write_text(path.read_text().replace(old, new))


def findings(directory):
    return {(item.rule, item.severity, item.file) for item in review_files([str(directory)])}


@pytest.mark.parametrize(
    ("cluster", "file", "way", "rule"),
    [
        ("by host", "db1/etc/default/etcd", "BOM", "byte-order-mark"),
        ("by host", "db1/etc/default/etcd", "BOM and comment", None),
        ("by host", "db1/etc/default/etcd", "CR", None),
        ("by host", "db1/etc/haproxy/haproxy.cfg", "BOM", "byte-order-mark"),
        ("by host", "db1/etc/keepalived/keepalived.conf", "CR", "line-ends"),
        ("by host", "db1/etc/pgbouncer/pgbouncer.ini", "CRLF", None),
        ("by host", "db1/etc/pgbouncer/userlist.txt", "BOM", "byte-order-mark"),
        ("by host", f"db1/{PATRONI}", "BOM", None),
        ("by host", f"db1/{PATRONI}", "cp1252", "not-utf-8"),
        ("by host", f"db1/{UNIT}", "CR", None),
        ("by host", f"db1/{UNIT}", "UTF-16", "not-utf-8"),
        ("by host", f"db1/{CHECK}", "CRLF", "line-ends"),
        ("by host", f"db1/{CALLBACK}", "BOM", "byte-order-mark"),
        ("patroni", "haproxy.cfg", "BOM", "byte-order-mark"),
        ("patroni", "etcd1.env", "BOM", "byte-order-mark"),
        ("repmgr", "pg_hba.conf", "BOM", "byte-order-mark"),
        ("repmgr", "postgresql.conf", "cp1252", None),
        ("repmgr", "postgresql.conf", "BOM and comment", "byte-order-mark"),
        ("repmgr", "repmgr2.conf", "BOM", "byte-order-mark"),
        ("pgpool", "pgpool.conf", "BOM and comment", None),
    ],
)
def test_only_what_the_program_rejects_is_reported(tmp_path, cluster, file, way, rule):
    write_cluster(tmp_path, cluster)
    before = findings(tmp_path)
    save(tmp_path / file, way)
    assert findings(tmp_path) - before == ({(rule, "error", str(tmp_path / file))} if rule else set())


@pytest.mark.parametrize(
    ("command", "way", "severity"),
    [
        ("/bin/bash /", "CRLF", "warning"),
        ("/bin/true #/", "CRLF", None),
        ("/usr/bin/sudo /", "BOM", "warning"),
    ],
)
def test_a_script_is_an_error_only_if_the_kernel_must_run_it(tmp_path, command, way, severity):
    write_cluster(tmp_path, "by host")
    replace(tmp_path / "db1" / PATRONI, f"/{CALLBACK}", command + CALLBACK)
    save(script := tmp_path / "db1" / CALLBACK, way)
    assert [found for _, found, file in findings(tmp_path) if file == str(script)] == list(
        filter(None, [severity])
    )


def test_a_script_that_another_one_runs_is_checked(tmp_path):
    write_cluster(tmp_path, "by host")
    replace(tmp_path / "db1" / CALLBACK, "set -e", "/etc/patroni/notify.py")
    (script := tmp_path / "db1/etc/patroni/notify.py").write_bytes(b"#!/usr/bin/python3\r\n")
    assert ("line-ends", "error", str(script)) in findings(tmp_path)


def test_the_fixes_restore_the_files_and_come_as_diffs(tmp_path):
    write_cluster(tmp_path, "by host")
    ways = {f"{tmp_path}/db1/{CHECK}": "CRLF", f"{tmp_path}/db1/etc/keepalived/keepalived.conf": "BOM"}
    sound = {file: Path(file).read_bytes() for file in ways}
    for file, way in ways.items():
        save(Path(file), way)
    assert corrected_files([str(tmp_path)]) == sound

    changes = changes_of(ClusterSpec(**describe([str(tmp_path)])), {"review": "corrected"})
    patch = {str(Path(change.file).absolute()): change.diff for change in changes}
    assert [item for item in review_files([str(tmp_path)], patch) if item.severity == "error"] == []
