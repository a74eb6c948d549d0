"""Reads mount tables. Sources: proc_pid_mounts(5), proc_pid_mountinfo(5), getmntent(3)."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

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


class FileLocation(NamedTuple):
    """A file's device, and its path from the root of that file system. It is the same in every mount namespace."""

    device: str
    path: str


class MountTable:
    """The mounts of a process, given by its directory in /proc. Mounts that later ones hide are included."""

    def __init__(self, process: Path) -> None:
        self._mounted: dict[Path, list[FileLocation]] = {}
        for line in (process / "mountinfo").read_bytes().splitlines():
            device, root, point = map(_unescaped, line.split()[2:5])
            self._mounted.setdefault(Path(point), []).append(FileLocation(device, root))

    def locations_of(self, path: Path) -> Iterator[FileLocation]:
        """Yield the location of a path in each mount that contains it."""
        for point in (path, *path.parents):
            for root in self._mounted.get(point, ()):
                yield FileLocation(root.device, str(root.path / path.relative_to(point)))

    def paths_to(self, location: FileLocation) -> Iterator[Path]:
        """Yield the path of a location in each mount that contains it."""
        path = Path(location.path)
        for point, roots in self._mounted.items():
            for root in roots:
                if root.device == location.device and path.is_relative_to(root.path):
                    yield point / path.relative_to(root.path)


def _unescaped(word: bytes) -> str:
    return os.fsdecode(_ESCAPED.sub(lambda match: bytes([int(match[1], 8)]), word))
