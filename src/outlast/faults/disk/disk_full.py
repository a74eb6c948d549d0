"""A disk without room: the server's next WAL segment, and everything else that grows, meets ENOSPC."""

from __future__ import annotations

import asyncio
import os
import random
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast.errors import ConfigError, HostError
from outlast.faults.base import Effect, End, Fault, Injection, Mechanism, Param, number, pids_of
from outlast.faults.disk.disk_fault import DiskFault, disk_of
from outlast.faults.host.host_state import bring_back
from outlast.faults.scope import Scope
from outlast.history.history import JSON, Ending
from outlast.plugins.postgres.faults.sql_fault import SqlFault, one_row, rows
from outlast.plugins.postgres.servers.wal_disk import volume_name
from outlast.systems.base import Cluster

BALLAST: Final = ".ballast"
ROOM_BYTES: Final = 32 * 2**20
"""With room for two WAL segments a disk is no longer full."""

SEGMENTS_MAX: Final = 64
"""More than a server keeps ready to be used again (min_wal_size is 5)."""

_CHECKPOINTER: Final = """
SELECT pg_is_in_recovery(), pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'
"""
_NEXT_SEGMENT: Final = "SELECT pg_logical_emit_message(false, 'outlast', 'x'), pg_switch_wal()"


class DiskFull(DiskFault):
    """One file takes all the room. Data and pg_wal share a disk, unless the cluster has ``wal_disks``."""

    name = "disk_full"
    about = "the disk that holds a node's data, or its WAL, has no room left"
    params: tuple[Param, ...] = (
        Param("left_bytes", 0, "bytes", "room that stays"),
        Param("disk", "data", "", "data, or wal: the one that holds pg_wal"),
    )

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse a negative size and an unknown disk."""
        number(params, "left_bytes")
        if params["disk"] not in ("data", "wal"):
            raise ConfigError(f"disk must be data or wal, got {params['disk']!r}")

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Take the room."""
        left = int(number(injection.params, "left_bytes"))
        for target in injection.targets:
            await asyncio.to_thread(_fill, _folder(cluster, injection, target), left)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Ask the file system."""
        left = int(number(injection.params, "left_bytes"))
        evidence = []
        for target in injection.targets:
            free = free_bytes(_folder(cluster, injection, target))
            evidence.append(f"{target}: {free} bytes free")
            if free > left + 1024 * 1024:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """The file that takes the room is gone, or the server has made room on a disk that had none."""
        (target,) = injection.targets
        folder = _folder(cluster, injection, target)
        if disk_of(cluster, target).is_stopped:
            return None
        if not (folder / BALLAST).exists():
            return End(Ending.LEAKED, f"the file that filled the disk of {target} is gone")
        if not injection.params["left_bytes"] and (free := free_bytes(folder)) > ROOM_BYTES:
            return End(Ending.RECOVERED, f"{target} deleted files and has {free / 2**20:.0f} MiB free")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Give the room back, so that a loss of power right after does not take it again; start what gave up."""
        for target in injection.targets:
            (_folder(cluster, injection, target) / BALLAST).unlink(missing_ok=True)
            disk = disk_of(cluster, target)
            if not disk.is_stopped:
                await disk.sync()
        await bring_back(cluster, injection.targets)


class WalFull(DiskFull, SqlFault):
    """The room is taken, and then WAL is written until the server cannot make its next segment.

    PostgreSQL then stops with a PANIC. Its log may be on the same disk and unable to say so: the fault bit when the
    checkpointer that ran before has gone.
    """

    name = "wal_full"
    about = "pg_wal has no room for another segment: the server panics"
    mechanism = Mechanism.DISK
    params = ()
    scope = Scope.PRIMARY

    def available(self, cluster: Cluster) -> str | None:
        """Needs disks, and a server that can be asked to write."""
        return DiskFull.available(self, cluster) or SqlFault.available(self, cluster)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """It has none."""

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Note the checkpointers. Raises HostError for a standby: it writes no WAL of its own."""
        checkpointers: dict[str, JSON] = {}
        for target in targets:
            disk_of(cluster, target)
            standby, pid = await one_row(cluster, target, _CHECKPOINTER)
            if standby:
                raise HostError(f"{target} is a standby and writes no WAL of its own")
            checkpointers[target] = [pid]
        filled = {**params, "left_bytes": 0, "disk": "wal"}
        return Injection(self.name, targets, filled, {"checkpointers": checkpointers})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Take the room, then use up the segments that are there already."""
        await super().act(cluster, injection)
        for target in injection.targets:
            for _segment in range(SEGMENTS_MAX):
                try:
                    await rows(cluster, target, _NEXT_SEGMENT)
                except HostError:
                    break  # it has panicked, or Patroni has demoted it: what came of it is for effective to say

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """No room, and the server of before is gone."""
        full = await super().effective(cluster, injection)
        if not full.bit:
            return full
        for target in injection.targets:
            alive = {
                process.pid for process in await cluster.lab.hosts[target].processes() if process.state != "Z"
            }
            if alive.intersection(pids_of(injection, "checkpointers", target)):
                return Effect(False, f"{target}: no room, yet its server lives on")
        return Effect(True, f"{full.words}; the server has gone down")


def _folder(cluster: Cluster, injection: Injection, target: str) -> Path:
    """Return the top folder of the disk that is to be filled."""
    if injection.params.get("disk") == "wal" and cluster.spec.wal_disks:
        return cluster.lab.folder / volume_name(target)
    return cluster.lab.hosts[target].folder


def free_bytes(folder: Path) -> int:
    """Return the room left on the file system that holds a folder. Raises OSError."""
    status = os.statvfs(folder)
    return status.f_bavail * status.f_frsize


def _fill(folder: Path, left: int) -> None:
    """Grow the ballast until only left bytes are free: in halves, for the file system needs some of it itself."""
    with (folder / BALLAST).open("ab") as file:
        step = max(free_bytes(folder) - left, 0)
        while step >= 4096:
            try:
                if free_bytes(folder) - left >= step:
                    os.posix_fallocate(file.fileno(), file.seek(0, 2), step)
                    continue
            except OSError:
                pass
            step //= 2


FAULTS: Final[tuple[Fault, ...]] = (DiskFull(), WalFull())
