"""The CPU time and memory that this process may use: the machine's, or less in a container."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

_ROOT: Final = Path("/")


def cores(root: Path = _ROOT) -> float:
    """Return the number of usable cores. A CPU quota can make it a fraction."""
    limits = [float(len(os.sched_getaffinity(0)))]
    for group in _cgroups("cpu", root):
        quota = _words(group / "cpu.max") or _words(group / "cpu.cfs_quota_us") + _words(
            group / "cpu.cfs_period_us"
        )
        if len(quota) == 2 and quota[0].isdecimal():
            limits.append(int(quota[0]) / int(quota[1]))
    return min(limits)


def free_bytes(root: Path = _ROOT) -> int:
    """Return how much more memory can be used. The page cache counts as free."""
    limits = [1024 * _field(root / "proc/meminfo", "MemAvailable:")]
    for group in _cgroups("memory", root):
        limit = _words(group / "memory.max") or _words(group / "memory.limit_in_bytes")
        if limit and limit[0].isdecimal():
            names = ("anon", "shmem") if (group / "memory.max").exists() else ("total_rss", "total_shmem")
            limits.append(int(limit[0]) - sum(_field(group / "memory.stat", name) for name in names))
    return min(limits)


def _cgroups(controller: str, root: Path) -> Iterator[Path]:
    """Yield the directories of this process's cgroup and its ancestors, in version 1 or 2."""
    for line in _words(root / "proc/self/cgroup"):
        if (entry := re.fullmatch(r"\d+:([^:]*):/(.*)", line)) and controller in (
            entry[1] or controller
        ).split(","):
            top, own = root / "sys/fs/cgroup" / (entry[1] and controller), Path(entry[2])
            yield from (top / path for path in (own, *own.parents))


def _words(path: Path) -> list[str]:
    with contextlib.suppress(OSError):
        return path.read_text().split()
    return []


def _field(path: Path, name: str) -> int:
    words = _words(path)
    return int(words[words.index(name) + 1]) if name in words else 0
