"""Every candidate file is read, rejected or skipped, within the stated limits."""

import os
from pathlib import Path

import pytest
from program import outlast, outlast_in_process
from sound_clusters import CLOUDNATIVE, CLOUDNATIVE_POOLER, write_cluster

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.stray_text import stray_text
from outlast._internal.deployment.formats.yaml import read_yaml
from outlast._internal.deployment.hosts import HostFile
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.operators import files as manifest_files
from outlast._internal.deployment.services import with_units
from outlast._internal.deployment.stack.directory import read_directory

POOLER = "db2/etc/pgbouncer/pgbouncer.ini"
SERVER = "db1/etc/postgresql/15/main/postgresql.conf"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def review(*options):
    return outlast_in_process("assess", ".", "--review-only", *options)


def records(done):
    listed = done.json["files"]
    assert len({record["file"] for record in listed}) == len(listed)
    return {record["file"]: f"{record['state']}: {record['reason']}" for record in listed}


def edit(file, old, new):
    text = Path(file).read_text()
    assert old in text
    Path(file).write_text(text.replace(old, new, 1))


def test_each_candidate_has_one_record():
    write_cluster(Path(), "patroni")
    for name in ("db1.yml.bak", "old/db1.yml", "vendor/db1.yml", "web/app.yml", "web/app.py"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text("port: 80\n")
    os.mkfifo("web/haproxy.cfg")
    own = ["haproxy.cfg", *(name for n in "123" for name in (f"db{n}.yml", f"etcd{n}.env"))]
    assert records(review("--json")) == {
        **dict.fromkeys(own, "read: the cluster shop uses it"),
        "db1.yml.bak": "skipped: its name marks a sample or a backup copy",
        "old/db1.yml": "skipped: it is in a directory of old copies",
        "vendor": "skipped: it is hidden or vendored",
        "web/app.yml": "skipped: its content is in no format that the review reads",
        "web/haproxy.cfg": "rejected: this is not a regular file",
    }
    brief = review().out
    assert "rejected web/haproxy.cfg" in brief
    assert "web/app.yml" not in brief
    assert "skipped  web/app.yml" in review("-v").out


@pytest.mark.parametrize(
    ("cluster", "file", "old", "new", "reason"),
    [
        ("patroni", "db2.yml", "scope:", "x: " + "[" * 33 + "]" * 33 + "\nscope:", "more than 32 levels"),
        ("patroni", "db2.yml", "ttl: ", "ttl: \xa0", "no-break space"),
        ("patroni", "etcd1.env", "ETCD_NAME", "ETCD_INITIAL_CLUSTER_STATE=New\nETCD_NAME", "new or existing"),
        ("compose", "compose.yml", "    image", "\timage", "indent with spaces"),
        ("by host", POOLER, "listen_addr = ", "listen_addr =\xa0", "no-break space"),
        ("by host", POOLER, "listen_addr", "%include pgbouncer.ini\nlisten_addr", "includes itself"),
        ("repmgr by host", SERVER, "wal_level", "include 'postgresql.conf'\nwal_level", "includes itself"),
    ],
    ids=["depth", "yaml space", "etcd state", "compose tab", "ini space", "pooler loop", "server loop"],
)
def test_a_damaged_file_is_rejected_with_its_cause(cluster, file, old, new, reason):
    write_cluster(Path(), cluster)
    edit(file, old, new)
    done = review("--json")
    assert done.code == 1
    assert records(done)[file].startswith("rejected")
    assert reason in records(done)[file]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (CLOUDNATIVE.replace("kind: ", "kind:\xa0"), "no-break space"),
        (CLOUDNATIVE.replace("apiVersion: ", "apiVersion: \xa0"), "no-break space"),
        (CLOUDNATIVE.replace("apiVersion: ", "apiVersion:"), "invalid YAML"),
        (CLOUDNATIVE.replace("Cluster", "cluster"), "must be spelt Cluster"),
        (CLOUDNATIVE_POOLER.replace("}", "", 1), "invalid YAML"),
        (CLOUDNATIVE + "x: " + "[" * 101 + "]" * 101, "more than 100 levels"),
        (CLOUDNATIVE + "#" * (1 << 20), "larger than 1 MiB"),
    ],
    ids=["space", "space in valid YAML", "colon", "kind", "pooler", "depth", "size"],
)
def test_a_damaged_manifest_beside_a_sound_one_fails_the_review(monkeypatch, text, reason):
    monkeypatch.setattr(manifest_files, "MANIFEST_BYTES_MAX", 1 << 20)
    write_cluster(Path(), "cloudnative")
    Path("other.yaml").write_text(text)
    done = review("--json")
    assert done.code == 1
    assert reason in records(done)["other.yaml"]


@pytest.mark.parametrize(
    ("kind", "text", "line"),
    [
        ("haproxy", "# a\xa0b\ndescription a\xa0b\n", None),
        ("postgresql", "cluster_name = 'a\xa0b'\n", None),
        ("patroni", "a: one\xa0two\nb: |\n  \xa0c\n", None),
        ("patroni", "# Zürich\xa0\na:\n\xa0\xa0b: 1\n", 3),
        ("unit", "[Service]\nExecStart=/bin/sh -c 'a #b'\nRestart=always # why\n", 3),
        ("zookeeper", 'tickTime=2000\nclientPort="2181"\n', 2),
        ("consul", '```json\n{"server": true}\n```\n', 1),
    ],
)
def test_stray_text_counts_only_where_the_program_reads_it(kind, text, line):
    found = stray_text(text, kind)
    assert (found and found.line) == line


def test_the_limits_count_what_aliases_stand_for():
    deep = "a: &a " + "[" * 31 + "]" * 31 + "\n"
    assert read_yaml(Source("a.yml", deep + "b: [*a]"), "patroni").data.keys() == {"a", "b"}
    with pytest.raises(ConfigError, match=r"a\.yml:2: nested more than 32"):
        read_yaml(Source("a.yml", deep + "b: [[*a]]"), "patroni")


def test_links_between_directories_are_followed_until_they_lead_back():
    write_cluster(Path(), "by host")
    usual = read_directory(".").hosts[0].files.keys()
    for name, other in ("ab", "ba"):
        Path("db1/opt", name).mkdir(parents=True)
        Path("db1/opt", name, "other").symlink_to(f"../{other}")
    Path("db1/opt/top").symlink_to("../..")
    Path("db1/opt/a/file").write_text("text")
    assert read_directory(".").hosts[0].files.keys() - usual == {"/opt/a/file", "/opt/b/other/file"}


def test_a_model_is_shared_until_its_stack_changes():
    write_cluster(Path(), "by host")
    stack = with_units(read_directory("."))
    model = Deployment.of(stack)
    assert model.pgbouncer[0].listen_port == 6432
    assert Deployment.of(stack) is model
    stack.hosts[0].files["/etc/pgbouncer/pgbouncer.ini"] = HostFile(
        b"[pgbouncer]\nlisten_port = 7000\n", "new"
    )
    assert Deployment.of(stack).pgbouncer[0].listen_port == 7000


def test_a_letter_that_the_locale_lacks_is_escaped(monkeypatch):
    write_cluster(Path(), "patroni")
    edit("etcd1.env", "NAME=e1", "NAME=é1")
    for name, value in {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}.items():
        monkeypatch.setenv(name, value)
    done = outlast("assess", ".", "--review-only")
    assert done.code == 1
    assert r"ETCD_NAME is \xe91" in done.out
