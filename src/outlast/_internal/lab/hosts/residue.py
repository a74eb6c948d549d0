"""Checks that a destroyed lab has left nothing behind on the machine.

A census records a running lab's directory and, for a namespace lab, its processes and their namespaces. After the
lab is destroyed, the machine is searched for each of them. Anything found is a leak.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import throttle
from outlast._internal.lab.hosts.agent import memory
from outlast._internal.lab.hosts.mounts import mount_points_below
from outlast._internal.lab.hosts.netns.lab_files import init_pid, process_start_ticks

_KINDS: Final = ("pid", "net", "mnt", "ipc", "uts", "user")


@dataclass(frozen=True, slots=True)
class Census:
    """A snapshot of the resources that a lab uses.

    Attributes:
        processes: The lab's processes, as (pid, start time in clock ticks).
        namespaces: Their namespaces as /proc shows them, such as ``pid:[4026531836]``.
        taken_ticks: The time of the snapshot, in clock ticks since boot.
        slowed: The loop devices that had I/O limits.
        groups: The control groups that were created for memory limits.
        others: The machine's processes that did not belong to the lab.
    """

    folder: Path
    processes: frozenset[tuple[int, int]]
    namespaces: frozenset[str]
    taken_ticks: int
    slowed: frozenset[str] = frozenset()
    groups: frozenset[Path] = frozenset()
    others: frozenset[tuple[int, int]] = frozenset()


def take_census(folder: Path) -> Census:
    """Record the resources of the lab in ``folder``, starting from its init process and all its descendants.

    The cost is linear in the number of processes on the machine.
    """
    slowed, groups = throttle.devices(folder), memory.groups(folder)
    root = init_pid(folder)
    if root is None:
        return Census(folder, frozenset(), frozenset(), _now_ticks(), slowed, groups)
    members = _descendants(root)
    mine = {kind: _namespace("self", kind) for kind in _KINDS}
    spaces = {
        space
        for pid in members
        for kind in _KINDS
        if (space := _namespace(str(pid), kind)) is not None and space != mine[kind]
    }
    others = {int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdecimal()} - members
    return Census(
        folder, _identified(members), frozenset(spaces), _now_ticks(), slowed, groups, _identified(others)
    )


def find_residue(census: Census) -> list[str]:
    """Return one line for each resource of a destroyed lab that still exists, or [] if nothing leaked."""
    left = []
    for pid, ticks in sorted(census.processes):
        try:
            if process_start_ticks(pid) == ticks and not _is_zombie(pid):
                left.append(f"process {pid}")
        except ProcessLookupError:
            continue
    left += [f"namespace {space}" for space in sorted(_held(census))]
    folder = str(census.folder)
    left += [f"mount {point}" for point in mount_points_below(folder)]
    left += [f"loop device {device}" for device in _loops_below(folder)]
    left += throttle.left(census.slowed, census.folder)
    left += memory.left(census.groups)
    if census.folder.exists():
        left.append(f"directory {folder}")
    return left


def _held(census: Census) -> set[str]:
    """Return the namespaces in the census that some process still holds.

    The kernel reuses the number of a destroyed namespace. An unrelated process can therefore appear to hold one of
    the lab's namespaces. To avoid such false matches, two kinds of process are ignored:

    - Processes that started after the census. If such a process belonged to the lab, it would have an older
      ancestor in the lab, and that ancestor is checked.
    - Processes that existed at the time of the census but did not belong to the lab. They may belong to
      another lab that is just starting.
    """
    held = set()
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal():
            continue
        pid = int(entry.name)
        try:
            ticks = process_start_ticks(pid)
            if (pid, ticks) in census.others:
                continue
            spaces = {_namespace(entry.name, kind) for kind in _KINDS} & census.namespaces
            if spaces and not _is_zombie(pid) and ticks <= census.taken_ticks:
                held |= {space for space in spaces if space is not None}
        except ProcessLookupError:
            continue
    return held


def _identified(pids: Iterable[int]) -> frozenset[tuple[int, int]]:
    """Return (pid, start time) for each process, skipping those that have already exited."""
    processes = set()
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            processes.add((pid, process_start_ticks(pid)))
    return frozenset(processes)


def _now_ticks() -> int:
    """Return the time since boot in clock ticks, the unit of process_start_ticks."""
    return int(time.clock_gettime(time.CLOCK_BOOTTIME) * os.sysconf("SC_CLK_TCK"))


def _descendants(root: int) -> set[int]:
    """Return ``root`` and all its descendants. A lab's init processes adopt its orphans, so none is missed."""
    children: dict[int, list[int]] = {}
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal():
            continue
        try:
            stat = (entry / "stat").read_text()
        except OSError:
            continue
        parent = int(stat.rpartition(")")[2].split()[1])
        children.setdefault(parent, []).append(int(entry.name))
    family = {root}
    waiting = [root]
    while waiting:
        below = children.get(waiting.pop(), [])
        family.update(below)
        waiting.extend(below)
    return family


def _namespace(pid: str, kind: str) -> str | None:
    try:
        return os.readlink(f"/proc/{pid}/ns/{kind}")  # noqa: PTH115 - pathlib would take three times as long
    except OSError:
        return None


def _is_zombie(pid: int) -> bool:
    """Return whether a process is a zombie.

    A zombie does not count as a leak. It holds only its process table entry, which disappears when its parent outside
    the lab reads the exit status.
    """
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return False


def _loops_below(folder: str) -> Iterable[str]:
    for device in Path("/sys/block").glob("loop*"):
        try:
            backing = (device / "loop/backing_file").read_text().strip()
        except OSError:
            continue  # not in use
        if backing.startswith(folder + "/"):
            yield f"{device.name} ({backing})"
