"""Removing a lab's folder deletes nothing outside it."""

from __future__ import annotations

from pathlib import Path

from outlast._internal.lab.hosts.agent.lab import UNLINK_THREADS, remove_tree


def test_what_a_symbolic_link_points_to_stays(tmp_path: Path) -> None:
    outside, data = tmp_path / "outside", tmp_path / "lab" / "data"
    outside.mkdir()
    data.mkdir(parents=True)
    (outside / "kept").touch()
    (data / "pg_wal").symlink_to(outside)
    (data / "file").symlink_to(outside / "kept")
    for number in range(3 * UNLINK_THREADS + 1):
        (data / str(number)).touch()
    remove_tree(data.parent)
    assert sorted(tmp_path.rglob("*")) == [outside, outside / "kept"]
