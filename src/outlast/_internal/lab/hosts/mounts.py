"""Reads mount tables. Sources: proc_pid_mounts(5), getmntent(3)."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

MOUNTS: Final = Path("/proc/self/mounts")
_ESCAPED: Final = re.compile(rb"\\([0-7]{3})")
"""The octal escape that the kernel uses for a space, tab, newline, number sign or backslash in a name."""


def mounts(table: Path = MOUNTS) -> Iterator[tuple[str, str]]:
    """Yield the source and the mount point of each mount, oldest first."""
    for line in table.read_bytes().splitlines():
        source, point = line.split()[:2]
        yield _unescaped(source), _unescaped(point)


def mount_points_below(folder: Path | str, table: Path = MOUNTS) -> list[str]:
    """Return the mount points at or under a directory, oldest first."""
    return [point for _, point in mounts(table) if point == str(folder) or point.startswith(f"{folder}/")]


def _unescaped(word: bytes) -> str:
    return os.fsdecode(_ESCAPED.sub(lambda match: bytes([int(match[1], 8)]), word))
