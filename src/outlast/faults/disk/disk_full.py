"""A disk without room: the server's next WAL segment, and everything else that grows, meets ENOSPC."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast.errors import ConfigError
from outlast.faults.base import Effect, End, Fault, Injection, Param, number
from outlast.faults.disk.disk_fault import DiskFault, volumes_of
from outlast.faults.host.host_state import bring_back
from outlast.history.history import JSON, Ending
from outlast.moved import moved_names
from outlast.systems._sealed_hosts import HasSealedHosts
from outlast.systems.base import Cluster

BALLAST: Final = ".ballast"
ROOM_BYTES: Final = 32 * 2**20
"""With room for two WAL segments a disk is no longer full."""


class DiskFull(DiskFault):
    """One file takes all the room. Data and pg_wal share a disk, unless the cluster has ``wal_disks``."""

    name = "disk_full"
    about = "fill a node's data or WAL disk"
    params: tuple[Param, ...] = (
        Param("left_bytes", 0, "bytes", "free space to leave on the disk"),
        Param("disk", "data", "", "disk to fill: data, or wal for the disk that holds pg_wal"),
    )

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Needs disks, or hosts that have a file system of their own."""
        return None if isinstance(cluster, HasSealedHosts) else super().unavailable_reason(cluster)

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
            evidence.append(f"{target}: {free:,} bytes free")
            if free > left + 1024 * 1024:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """The file that takes the room is gone, or the server has made room on a disk that had none."""
        (target,) = injection.targets
        folder = _folder(cluster, injection, target)
        if (disk := cluster.lab.hosts[target].disk) and disk.is_stopped:
            return None
        if not (folder / BALLAST).exists():
            return End(Ending.LEAKED, f"the file that filled the disk of {target} was deleted")
        if not injection.params["left_bytes"] and (free := free_bytes(folder)) > ROOM_BYTES:
            return End(Ending.RECOVERED, f"{target} deleted files and has {free / 2**20:.0f} MiB free")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Give the room back, so that a loss of power right after does not take it again; start what gave up."""
        for target in injection.targets:
            (_folder(cluster, injection, target) / BALLAST).unlink(missing_ok=True)
            if (disk := cluster.lab.hosts[target].disk) and not disk.is_stopped:
                await disk.sync()
        await bring_back(cluster, injection.targets)


def _folder(cluster: Cluster, injection: Injection, target: str) -> Path:
    """Return the top folder of the disk that is to be filled."""
    if isinstance(cluster, HasSealedHosts):
        return cluster.root_of(target)
    if volume := volumes_of(cluster, target).get(str(injection.params.get("disk"))):
        return cluster.lab.folder / volume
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


FAULTS: Final[tuple[Fault, ...]] = (DiskFull(),)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
