"""Finds the cgroup mounts, and the control group that a process belongs to.

Disk throttling and memory limits use this module. Sources: cgroups(7), proc_pid_mountinfo(5).
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

V1: Final = "cgroup"
V2: Final = "cgroup2"
MOUNTS: Final = Path("/proc/self/mountinfo")


def mounted(controller: str, mounts: Path = MOUNTS) -> tuple[Path, str] | None:
    """Return the mount point of a cgroup v1 controller and the group at its root, or None if it is not mounted."""
    return next(
        (
            (place, top)
            for kind, options, place, top in _mounts(mounts)
            if kind == V1 and controller in options
        ),
        None,
    )


def mounted_v2(mounts: Path = MOUNTS) -> tuple[Path, str] | None:
    """Return the mount point of cgroup v2 and the group at its root, or None if it is not mounted."""
    return next(((place, top) for kind, _options, place, top in _mounts(mounts) if kind == V2), None)


def group_of(pid: int | str, controller: str, mounts: Path = MOUNTS) -> Path | None:
    """Return the directory of a process's control group.

    Returns None if the process has exited, or if its group is not visible under the cgroup mount.

    Args:
        controller: The name of a cgroup v1 controller, or "" for cgroup v2.
    """
    mounted_at = mounted(controller, mounts) if controller else mounted_v2(mounts)
    if mounted_at is None:
        return None
    place, top = mounted_at
    try:
        lines = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
    except OSError:
        return None
    for line in lines:
        _number, names, path = line.split(":", 2)
        if controller in names.split(","):
            inside = Path(os.path.relpath(path, top))
            return None if inside.parts[:1] == ("..",) else place / inside
    return None


def _mounts(mounts: Path) -> Iterator[tuple[str, list[str], Path, str]]:
    """Yield the file system type, options, mount point and root path of each mount."""
    for line in mounts.read_text().splitlines():
        before, _, rest = line.partition(" - ")
        kind, _source, options = rest.split(" ", 2)
        fields = before.split()
        yield kind, options.split(","), Path(fields[4]), fields[3]
