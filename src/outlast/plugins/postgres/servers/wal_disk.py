"""The setting ``wal_disks``: each node's pg_wal is a link to a disk of its own, as ``initdb --waldir`` makes it."""

from __future__ import annotations

import shutil
from pathlib import Path

from outlast.hosts.base import Lab


def volume_name(node: str) -> str:
    """Return the folder, below the lab's, where a node's WAL disk is mounted."""
    return f"wal.{node}"


def move_wal(lab: Lab, node: str, data: Path) -> None:
    """Move the pg_wal of a stopped server to its node's WAL disk, and link to it. Raises OSError."""
    place = lab.folder / volume_name(node) / "pg_wal"
    shutil.move(data / "pg_wal", place)
    (data / "pg_wal").symlink_to(place)
