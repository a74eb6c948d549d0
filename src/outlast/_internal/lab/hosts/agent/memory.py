"""Limits the memory of selected programs on a host, by moving them into a control group of their own.

The kernel's OOM killer acts when the group reaches its limit. In cgroup v1 the new group is a child of the
programs' current group, so any limits on the lab still apply to them. In cgroup v2 it is created under the
nearest group that enables the memory controller for its children.

The paths of the new group and of the programs' original group are recorded in the lab's directory before the
group is created. Sources: Linux, Documentation/admin-guide/cgroup-v1/memory.rst and cgroup-v2.rst.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import time
import zlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.hosts.agent import cgroups
from outlast._internal.lab.hosts.agent.programs import Programs
from outlast._internal.lab.hosts.base import Program

CONTROLLER: Final = "memory"
FOLDER: Final = "memory"
END_TIMEOUT_S: Final = 10.0
LOOK_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class Interface:
    """The names of the memory controller's files in one cgroup version.

    Attributes:
        limit: The file that sets the memory limit.
        swap: The file that sets the swap limit. Not every kernel has it.
        kills: The file that contains the number of OOM kills.
    """

    version: int
    limit: str
    swap: str
    kills: str

    def swap_bytes(self, limit_bytes: int) -> int:
        """Return the value for the ``swap`` file that allows no swap at all.

        In cgroup v1 that file limits memory and swap together, and in v2 it limits swap alone.
        """
        return limit_bytes if self.version == 1 else 0


V1: Final = Interface(1, "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", "memory.oom_control")
V2: Final = Interface(2, "memory.max", "memory.swap.max", "memory.events")


def parent_for(pid: int | str) -> tuple[Path, Interface] | None:
    """Return the cgroup under which to create a memory-limited cgroup for a process.

    The result also has the controller's file names, which differ between cgroup v1 and v2.

    Returns None if no cgroup with a memory controller is available.
    """
    if (group := cgroups.group_of(pid, CONTROLLER)) is not None:
        return group, V1
    group, mount = cgroups.group_of(pid, ""), cgroups.mounted_v2()
    while group is not None and mount is not None and group.is_relative_to(mount[0]):
        with contextlib.suppress(OSError):
            if CONTROLLER in (group / "cgroup.subtree_control").read_text().split():
                return group, V2
        group = group.parent
    return None


def unavailable() -> str | None:
    """Return the reason why this user or kernel cannot limit memory, or None if it can."""
    parent = parent_for("self")
    if parent is None:
        return "no cgroup memory controller (v1 or v2) is available to this process"
    return None if os.access(parent[0], os.W_OK) else f"creating a control group in {parent[0]} requires root"


def means() -> str:
    """Describe the mechanism that limits memory on this machine, or return "" if there is none."""
    parent = parent_for("self")
    return "" if parent is None else f"{parent[1].limit} (cgroup version {parent[1].version})"


class Limited:
    """The memory-limited control group of one host.

    Args:
        record: The file in the lab's directory that records the group's location.
    """

    def __init__(self, record: Path) -> None:
        self._record = record

    @property
    def group(self) -> Path | None:
        """The control group's directory, or None if no limit is set."""
        read = self._read()
        return None if read is None else read[0]

    def limit(self, pids: Sequence[int], limit_bytes: int) -> None:
        """Limit the additional memory that these processes and their future children may allocate in total.

        Memory that they have already allocated stays charged to their previous group. A later call adds more
        processes to the same group, and sets its limit again. Raises HostError.

        Args:
            pids: Process ids as seen from outside the lab, not from inside the lab host's pid namespace.
        """
        group, _back, interface = self._read() or self._chosen(pids)
        try:
            group.mkdir(exist_ok=True)
            (group / interface.limit).write_text(str(limit_bytes))
            with contextlib.suppress(FileNotFoundError):
                (group / interface.swap).write_text(str(interface.swap_bytes(limit_bytes)))
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    (group / "cgroup.procs").write_text(str(pid))
        except OSError as error:
            raise HostError(f"{error.filename or group}: {error.strerror}") from error

    @property
    def kills(self) -> int | None:
        """The number of OOM kills in the group, or None if there is no group or no readable count."""
        read = self._read()
        if read is None:
            return None
        group, _back, interface = read
        try:
            lines = (group / interface.kills).read_text().splitlines()
        except OSError:
            return None
        return next((int(line.split()[1]) for line in lines if line.startswith("oom_kill ")), None)

    def free(self) -> None:
        """Move the processes back to their original cgroup, and remove the limited cgroup.

        Safe to repeat. Raises HostError.
        """
        read = self._read()
        if read is None:
            return
        group, back, _interface = read
        deadline = scaled_deadline_ns(END_TIMEOUT_S)
        while group.exists():
            for pid in (group / "cgroup.procs").read_text().split():
                with contextlib.suppress(OSError):
                    (back / "cgroup.procs").write_text(pid)
            try:
                group.rmdir()
            except FileNotFoundError:
                break
            except OSError as error:
                if now_ns() > deadline:
                    raise HostError(f"cannot remove {group}: {error.strerror}") from error
                time.sleep(0.01)
        self._record.unlink(missing_ok=True)

    def _chosen(self, pids: Sequence[int]) -> tuple[Path, Path, Interface]:
        """Choose the new cgroup's path and record it in the lab's directory.

        Returns the new cgroup, the processes' original cgroup, and the file names of the cgroup version.
        """
        parent = parent_for(pids[0]) if pids else None
        back = None
        if parent is not None:
            back = cgroups.group_of(pids[0], CONTROLLER if parent[1] is V1 else "")
        if parent is None or back is None:
            raise HostError(
                f"cannot limit the memory of {self._record.stem}: {unavailable() or 'its processes have exited'}"
            )
        lab_folder = self._record.parent.parent
        # Labs in different state directories can have the same name, so add a checksum of the lab's path.
        name = f"outlast-{lab_folder.name}-{self._record.stem}-{zlib.crc32(bytes(lab_folder)):08x}"
        self._record.parent.mkdir(exist_ok=True, mode=0o700)
        write_atomic(self._record, json.dumps([str(parent[0] / name), str(back), parent[1].version]))
        return parent[0] / name, back, parent[1]

    def _read(self) -> tuple[Path, Path, Interface] | None:
        try:
            group, back, version = json.loads(self._record.read_text())
        except FileNotFoundError:
            return None
        return Path(group), Path(back), V1 if version == 1 else V2


class HostMemory:
    """The memory limit for programs on one host. Implements ``lab.hosts.base.Memory``."""

    def __init__(self, lab_folder: Path, host: Programs) -> None:
        self._host = host
        self._limited = Limited(lab_folder / FOLDER / f"{host.name}.json")

    async def limit(self, pids: Sequence[int], limit_bytes: int) -> None:
        """Limit the additional memory that these processes and their future children may use. Raises HostError."""
        asked = Program("readlink", ["readlink", "/proc/self/ns/pid"], "log/fault.log")
        done = await self._host.run(asked, timeout_s=LOOK_TIMEOUT_S)
        self._limited.limit(_on_machine(done.stdout.strip(), pids), limit_bytes)

    @property
    def kills(self) -> int | None:
        """The number of OOM kills under the limit, or None if there is no limit or no readable count."""
        return self._limited.kills

    @property
    def means(self) -> str:
        """A description of the mechanism that enforces the limit."""
        return means()

    async def free(self) -> None:
        """Remove the limit. Safe to repeat. Raises HostError."""
        await asyncio.to_thread(self._limited.free)


def _on_machine(namespace: str, pids: Iterable[int]) -> list[int]:
    """Translate pids inside a pid namespace (``pid:[…]``) to the pids that this process sees in /proc.

    Processes that have exited are skipped.

    The cost is linear in the number of processes on the machine.
    """
    children: dict[int, list[list[int]]] = {}
    family: list[list[int]] = []  # each process's pids, from the outermost namespace to its own
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, KeyError):
            status = dict(
                line.partition(":")[::2]
                for line in (entry / "status").read_text(errors="replace").splitlines()
            )
            ids = [int(pid) for pid in status["NSpid"].split()]
            if str((entry / "ns/pid").readlink()) == namespace:
                family.append(ids)
            else:
                children.setdefault(int(status["PPid"]), []).append(ids)
    for ids in family:  # the loop appends the processes of nested namespaces as it goes
        family += children.get(ids[0], [])
    outside = {ids[len(family[0]) - 1]: ids[0] for ids in family}
    return [outside[pid] for pid in pids if pid in outside]


def free_all(lab_folder: Path) -> None:
    """Remove all of a lab's memory-limited groups. Safe to repeat. Raises HostError."""
    for record in _records(lab_folder):
        Limited(record).free()


def groups(lab_folder: Path) -> frozenset[Path]:
    """Return the control groups that are recorded in a lab's directory."""
    recorded = (Limited(record).group for record in _records(lab_folder))
    return frozenset(group for group in recorded if group is not None)


def left(groups: Iterable[Path]) -> list[str]:
    """Return a description of each of these groups that still exists."""
    return [f"control group {group}" for group in sorted(groups) if group.exists()]


def _records(lab_folder: Path) -> list[Path]:
    return sorted((lab_folder / FOLDER).glob("*.json"))
