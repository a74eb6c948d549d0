"""A data folder that has lost a part is refused; one of the version before still opens."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from raftlog.config import NodeConfig, parse
from raftlog.errors import ConfigError, CorruptError, StorageError, VersionError
from raftlog.node.data_folder import DataFolder
from raftlog.store.versions import NEWEST


def config(folder: Path) -> NodeConfig:
    peer = {"id": 1, "kafka": "127.0.0.1:1", "peer": "127.0.0.1:2", "admin": "127.0.0.1:3"}
    return parse({"cluster": "c", "node_id": 1, "data_dir": folder, "peers": [peer]}, "f")


def used(folder: Path) -> None:
    """Initialise a data directory as a node does: first the log, then the marker that records that it exists."""
    opened = DataFolder(config(folder))
    (folder / "wal").mkdir()
    (folder / "wal" / "1.wal").touch()
    opened.log_begun()
    opened.close()


def test_folder_keeps_its_id_and_may_lack_a_log_until_it_has_had_one(tmp_path: Path) -> None:
    first = DataFolder(config(tmp_path))
    first.close()
    used(tmp_path)
    again = DataFolder(config(tmp_path))
    assert again.store == first.store
    again.close()


@pytest.mark.parametrize(("gone", "named"), [("wal", "its log"), ("store.json", "store.json")])
def test_folder_that_has_lost_a_part_is_refused_with_the_command(
    tmp_path: Path, gone: str, named: str
) -> None:
    used(tmp_path)
    path = tmp_path / gone
    shutil.rmtree(path) if path.is_dir() else path.unlink()
    with pytest.raises(CorruptError, match=f"but {named}.* is missing") as refused:
        DataFolder(config(tmp_path))
    assert "raftlog replace-node 1" in str(refused.value.hint)


def test_folder_of_an_earlier_version_opens(tmp_path: Path) -> None:
    used(tmp_path)
    path = tmp_path / "store.json"
    path.write_text(json.dumps({k: v for k, v in json.loads(path.read_text()).items() if k != "new"}))
    DataFolder(config(tmp_path)).close()


@pytest.mark.parametrize(
    ("changes", "kind", "message"),
    [
        ({"format": 3}, VersionError, "has format version 3, but"),
        ({"format": "3"}, VersionError, "has format version '3', but"),
        ({"format": "of a later release"}, VersionError, "has format version 'of a later release', but"),
        ({"version": 99, "store": {"layout": "new"}}, VersionError, "requires command version 99"),
        ({"format": None}, StorageError, "is not valid: unknown format None"),
        ({"node": 2}, ConfigError, "belongs to node 2 of cluster 'c', not to node 1 of 'c'"),
    ],
)
def test_a_refused_store_file_is_left_unchanged_and_the_reason_is_named(
    tmp_path, changes, kind, message
) -> None:
    used(tmp_path)
    path = tmp_path / "store.json"
    path.write_text(text := json.dumps(json.loads(path.read_text()) | changes))
    with pytest.raises(kind, match=message):
        DataFolder(config(tmp_path))
    assert path.read_text() == text


def test_a_node_without_security_remembers_that_it_has_run_with_it(tmp_path: Path) -> None:
    used(tmp_path)
    path = tmp_path / "store.json"
    path.write_text(json.dumps(json.loads(path.read_text()) | {"secured": True}))
    opened = DataFolder(config(tmp_path))
    opened.needs(NEWEST)
    opened.close()
    assert json.loads(path.read_text()).get("secured")
