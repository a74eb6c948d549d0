"""Implements ``wal_disks``: each node's pg_wal is a symlink to a separate disk, as with ``initdb --waldir``."""

from __future__ import annotations

import shutil
from pathlib import Path

from outlast._internal.lab.hosts.base import Lab


def volume_name(node: str) -> str:
    """Return the directory at which a node's WAL disk is mounted, relative to the lab's directory."""
    return f"wal.{node}"


def move_wal(lab: Lab, node: str, data: Path) -> None:
    """Move the pg_wal of a stopped server to its node's WAL disk, and link to it. Raises OSError."""
    place = lab.folder / volume_name(node) / "pg_wal"
    shutil.move(data / "pg_wal", place)
    (data / "pg_wal").symlink_to(place)
