"""The CPU time and memory that this process may use: the machine's, or less in a container."""

from __future__ import annotations

import contextlib
import math
import os
import re
import time
from collections import deque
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


class LoadMeter:
    """Measures the load on the cores that this process may use. The load from other processes counts too.

    Call ``busy_cores`` at least once every ``window_s`` seconds.
    """

    def __init__(self, window_s: float) -> None:
        self._window_s = window_s
        self._samples: deque[tuple[float, float]] = deque()

    def busy_cores(self) -> float:
        """Return the mean number of busy cores over the last window, or infinity until a full window has passed."""
        usable, now_s, samples = (
            {f"cpu{number}" for number in os.sched_getaffinity(0)},
            time.monotonic(),
            self._samples,
        )
        rows = (line.split() for line in Path("/proc/stat").read_text().splitlines())
        idle_s = sum(int(row[4]) for row in rows if row[0] in usable) / os.sysconf("SC_CLK_TCK")
        samples.append((now_s, idle_s))
        while len(samples) > 1 and now_s - samples[1][0] >= self._window_s:
            samples.popleft()
        then_s, idle_then_s = samples[0]
        if now_s - then_s < self._window_s:
            return math.inf
        return len(usable) - (idle_s - idle_then_s) / (now_s - then_s)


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
    """Yield the directories of this process's cgroup and its ancestors. Both cgroup v1 and v2 are supported."""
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
