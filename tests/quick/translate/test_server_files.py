"""Importing postgresql.conf and repmgr.conf."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.quick.translate.test_importers import Machine, imported

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.config.importers.registry import importer_of
from outlast._internal.base.errors import ConfigError
from outlast._internal.translate.draft import Draft


def write(folder: Path, name: str, *lines: str) -> Path:
    file = folder / name
    file.parent.mkdir(exist_ok=True)
    file.write_text("\n".join(lines) + "\n")
    return file


def warnings(*files: Path) -> str:
    """Return the warnings of the files' own readers."""
    draft = Draft(Machine())
    for source in (Source.read(str(file)) for file in files):
        importer_of(source, None).read(source, draft)
    return "\n".join(warning.text for warning in draft.warnings)


def repmgr(folder: Path, name: str, *lines: str) -> Path:
    return write(folder, f"{name}.conf", f"node_name='{name}'", f"conninfo='host={name} user=repmgr'", *lines)


def test_the_last_line_an_include_and_auto_conf_each_override_what_is_before(tmp_path: Path) -> None:
    write(tmp_path, "conf.d/b.conf", "work_mem 3MB#no sign", "max_connections = 30")
    write(tmp_path, "conf.d/a.conf", "work_mem = 2MB")
    auto = write(tmp_path, "postgresql.auto.conf", "MAX_CONNECTIONS = '40'")
    conf = write(
        tmp_path, "postgresql.conf", "work_mem = 1MB", "include_dir '/etc/pg/conf.d'", "max_connections = 10"
    )
    for files in ([conf], [auto, conf]):
        parameters = imported(*files).spec.postgresql.parameters
        assert (parameters["work_mem"], parameters["max_connections"]) == ("3MB", "40")
        assert parameters["wal_sender_timeout"] == "60s"


def test_a_missing_include_warns_and_a_cycle_is_refused(tmp_path: Path) -> None:
    assert "were not read" in warnings(write(tmp_path, "postgresql.conf", "include 'gone.conf'", "fsync=on"))
    with pytest.raises(ConfigError, match="includes more than"):
        imported(write(tmp_path, "postgresql.conf", "include 'postgresql.conf'"))


@pytest.mark.parametrize(
    ("names", "sync", "count", "nodes"),
    [
        ("ANY 2 (a, b, c)", "quorum", 2, 4),
        ("a", "strict", 1, 2),
        ("3 (*)", "strict", 3, 4),
        ("", "off", 1, 3),
    ],
)
def test_hand_set_standby_names_decide_the_mode(
    tmp_path: Path, names: str, sync: str, count: int, nodes: int
) -> None:
    spec = imported(write(tmp_path, "postgresql.conf", f"synchronous_standby_names = '{names}'")).spec
    assert (spec.system, spec.sync, spec.sync_standbys, len(spec.nodes)) == ("streaming", sync, count, nodes)


def test_a_standby_s_file_names_its_primary_and_does_not_weaken_the_mode(tmp_path: Path) -> None:
    primary = write(tmp_path, "one/postgresql.conf", "synchronous_standby_names = 'db2'")
    standby = write(
        tmp_path,
        "two/postgresql.conf",
        "synchronous_standby_names = ''",
        "primary_conninfo = 'host=''db1'' application_name=db2'",
    )
    for files in ([primary, standby], [standby, primary]):
        spec = imported(*files).spec
        assert ([node.name for node in spec.nodes], spec.sync) == (["db1", "db2"], "strict")


def test_repmgr_files_give_nodes_priorities_and_a_witness(tmp_path: Path) -> None:
    common = ("failover=automatic", "reconnect_attempts=3", "primary_visibility_consensus=true")
    spec = imported(
        repmgr(tmp_path, "db1", *common),
        repmgr(tmp_path, "db2", *common, "priority=60", "location='dr'"),
        repmgr(tmp_path, "witness"),
        write(
            tmp_path, "postgresql.conf", "shared_preload_libraries='repmgr'", "synchronous_standby_names='*'"
        ),
    ).spec
    assert (spec.system, spec.sync) == ("repmgr", "strict")
    assert [(node.name, node.priority) for node in spec.nodes] == [("db1", 100), ("db2", 60)]
    assert spec.nodes[1].tags == {"location": "dr"}
    assert [service.kind for service in spec.services] == ["witness"]
    assert spec.sections["repmgr"] == {
        "failover": "automatic",
        "reconnect_attempts": 3,
        "reconnect_interval": 10,
        "monitor_interval_secs": 2,
        "primary_visibility_consensus": True,
        "conninfo": "keepalives=1",
    }


def test_repmgr_fails_over_by_hand_unless_its_file_says_otherwise(tmp_path: Path) -> None:
    manual, automatic = repmgr(tmp_path, "db2"), repmgr(tmp_path, "db1", "failover=automatic")
    assert "failover is manual" in warnings(manual)
    assert "'failover': 'manual'" in str(imported(manual).spec.sections["repmgr"])
    for files in ([manual, automatic], [automatic, manual]):
        assert {node.name: node.priority for node in imported(*files).spec.nodes} == {"db1": 100, "db2": 0}
        assert (
            warnings(*files)
            == "db2 has failover=manual but other nodes do not, so the lab sets its priority to 0"
        )


@pytest.mark.parametrize(("word", "is_on"), [("f", False), ("n", False), ("of", False), ("t", True)])
def test_an_abbreviated_boolean_is_read_as_postgresql_reads_it(
    tmp_path: Path, word: str, is_on: bool
) -> None:
    conf = write(tmp_path, "postgresql.conf", f"fsync = {word}")
    assert imported(repmgr(tmp_path, "db1"), repmgr(tmp_path, "db2"), conf).spec.fsync is is_on
