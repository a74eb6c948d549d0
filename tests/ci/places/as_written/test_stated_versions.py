"""Stated versions that cannot work are errors, and a lab that runs other series says so."""

import pytest
from changed_files import PATRONI, sound_cluster
from many_entries import edit, spec_of
from program import outlast

from outlast._internal.results.report.postgresql_version import PostgresqlVersion
from outlast._internal.review.files import review_files

V2 = (PATRONI, "etcd3:", "etcd:")
V2_ON = ("db?/etc/default/etcd", "ETCD_NAME", "ETCD_ENABLE_V2=true\nETCD_NAME")
V2_FLAG = ("db?/etc/default/etcd", "ETCD_NAME", "DAEMON_ARGS=--enable-v2\nETCD_NAME")


def stating(manager, parent, versions, *edits):
    """Return a cluster with `versions`, each "PROGRAM: VERSION" for all hosts, or with its host in front."""
    site = sound_cluster(manager, parent)
    for change in edits:
        edit(site, *change)
    lines = []
    for version in versions:
        hosts = [""] if version.startswith("db") else ["db1 ", "db2 ", "db3 "]
        lines += [f"{host}{version}\n" for host in hosts]
    (site / "versions.txt").write_text("".join(lines))
    return site


def conflicts(site):
    return [item for item in review_files([str(site)]) if item.rule == "version-conflict"]


@pytest.mark.parametrize(
    ("manager", "versions", "edits", "problem"),
    [
        ("patroni", ["etcd: 3.6.4"], [V2, V2_ON], "etcd 3.6.4 no longer has"),
        ("patroni", ["etcd: 3.5.21"], [V2], "off in your etcd 3.5.21"),
        ("patroni", ["etcd: 3.6.4"], [V2_FLAG], "does not start with --enable-v2"),
        ("patroni", ["etcd: 2.3.8"], [], "needs the v3 API"),
        ("patroni", ["patroni: 1.6.5"], [], "Patroni 1.6.5 does not know the section etcd3"),
        ("patroni", ["patroni: 1.6.5"], [V2, V2_ON], "does not work with PostgreSQL 16"),
        ("patroni", ["db1 postgres: 16.4", "db2 postgres: 15.8"], [], "15.8 cannot replicate from 16.4"),
        ("repmgr", ["repmgr: 5.2.1"], [], "repmgr 5.2.1 does not work with PostgreSQL 15"),
        ("repmgr", ["repmgr: 5.3.3", "postgres: 17.2"], [], "does not work with PostgreSQL 17"),
        ("repmgr", ["db1 repmgr: 5.3.3", "db2 repmgr: 5.4.1"], [], "cannot share a cluster"),
        ("pg_auto_failover", ["pg_autoctl: 1.5.2"], [], "does not work with PostgreSQL 15"),
    ],
)
def test_versions_that_cannot_work_are_an_error(tmp_path, manager, versions, edits, problem):
    found = conflicts(stating(manager, tmp_path, versions, *edits))
    assert any(problem in item.summary and item.severity == "error" for item in found), found


@pytest.mark.parametrize(
    ("manager", "versions", "edits"),
    [
        ("patroni", ["etcd: 3.6.4", "patroni: 3.0.2"], [V2_ON]),
        ("patroni", ["etcd: 3.5.21"], [V2, V2_ON]),
        ("patroni", ["etcd: 3.4.23"], [V2, V2_FLAG]),
        ("patroni", ["etcd: 3.3.25"], [V2]),
        ("patroni", ["db1 postgres: 16.4", "db2 postgres: 16.9"], []),
        ("repmgr", ["db1 repmgr: 5.4.0", "db2 repmgr: 5.4.1"], []),
        ("pg_auto_failover", ["pg_autoctl: 2.0"], []),
    ],
)
def test_versions_that_work_together_are_accepted(tmp_path, manager, versions, edits):
    assert conflicts(stating(manager, tmp_path, versions, *edits)) == []


@pytest.mark.parametrize(
    "command", [("drill", "primary-power-off", "--system"), ("assess", "--accept-differences", "--dry-run")]
)
def test_no_lab_starts_with_versions_that_cannot_work(tmp_path, command):
    site = stating("patroni", tmp_path, ["etcd: 3.6.4"], V2, V2_ON)
    done = outlast(*command, str(site))
    said = " ".join(done.err.split())
    assert done.code == 64 and "patroni.yml:6" in said and "etcd 3.6.4 no longer has" in said


@pytest.mark.parametrize(
    ("ran", "warning"),
    [
        ({"PostgreSQL": "16.14", "etcd": "3.6.1", "HAProxy": "2.8.5"}, None),
        ({"PostgreSQL": "16.14", "etcd": "3.5.1"}, "This ran on etcd 3.5.1 instead of your 3.6.4."),
        (
            {"PostgreSQL": "17.2 (Debian 17.2-1)", "HAProxy": "2.6.12"},
            "This ran on PostgreSQL 17.2 instead of your 16, and HAProxy 2.6.12 instead of your 2.8.9.",
        ),
    ],
)
def test_a_run_names_each_program_of_another_series(tmp_path, ran, warning):
    spec = spec_of(stating("patroni", tmp_path, ["etcd: 3.6.4", "haproxy: 2.8.9"]))
    assert PostgresqlVersion.of(ran, spec.sections).warning == warning
