"""Fills a disk, so that the server gets ENOSPC when a file on it grows, such as a new WAL segment."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Param, number
from outlast._internal.drill.faults.disk.disk_fault import DiskFault, volumes_of
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.lab.hosts.base import Disk
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts, KeepsDisksInMemory
from outlast._internal.results.history.history import Ending

BALLAST: Final = ".ballast"
ROOM_BYTES: Final = 32 * 2**20
"""The free space above which a disk no longer counts as full, in bytes: room for two WAL segments."""
_BALLAST_IN_MEMORY_BYTES: Final = 2**27


class DiskFull(DiskFault):
    """Fills a disk with one ballast file. Data and pg_wal share a disk unless the cluster has ``wal_disks``."""

    name = "disk_full"
    about = "fill a node's data or WAL disk"
    params: tuple[Param, ...] = (
        Param("left_bytes", 0, "bytes", "free space to leave on the disk"),
        Param("disk", "data", "", "disk to fill: data, or wal for the disk that holds pg_wal"),
    )

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is unavailable, or None. Hosts need dedicated disks or their own root file systems."""
        return None if isinstance(cluster, HasSealedHosts) else super().unavailable_reason(cluster)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a negative size or an unknown disk."""
        number(params, "left_bytes")
        if params["disk"] not in ("data", "wal"):
            raise ConfigError(f"disk must be data or wal, got {params['disk']!r}")

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        left = int(number(injection.params, "left_bytes"))
        for target in injection.targets:
            if isinstance(cluster, HasSealedHosts):
                await asyncio.to_thread(_allocate_logs, cluster.root_of(target))
            if isinstance(cluster, KeepsDisksInMemory):
                await cluster.limit_free_space(target, left + _BALLAST_IN_MEMORY_BYTES)
            await asyncio.to_thread(_fill, _folder(cluster, injection, target), left)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the free space is at most 1 MiB more than ``left_bytes``."""
        left = int(number(injection.params, "left_bytes"))
        evidence = []
        for target in injection.targets:
            free = free_bytes(_folder(cluster, injection, target))
            evidence.append(f"{target}: {free:,} bytes free")
            if free > left + 1024 * 1024:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return an ``End`` if the disk is no longer full although the fault has not been healed, or else None.

        That happens if the file that filled the disk was deleted. If ``left_bytes`` is 0, it also happens if the
        server has freed more than ``ROOM_BYTES``.
        """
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
        """Delete the ballast file, and start any services that have stopped.

        The disk is synced, so that a power loss soon afterwards does not restore the deleted ballast file.
        """
        for target in injection.targets:
            (_folder(cluster, injection, target) / BALLAST).unlink(missing_ok=True)
            if isinstance(cluster, KeepsDisksInMemory):
                await cluster.limit_free_space(target, None)
            if (disk := _disk(cluster, injection, target)) and not disk.is_stopped:
                await disk.sync()
        await bring_back(cluster, injection.targets)


def _disk(cluster: Cluster, injection: Injection, target: str) -> Disk | None:
    """Return the disk to fill, or None if the host has no dedicated disk."""
    disk = cluster.lab.hosts[target].disk
    if disk and (volume := volumes_of(cluster, target).get(str(injection.params.get("disk")))):
        return disk.volume(volume)
    return disk


def _folder(cluster: Cluster, injection: Injection, target: str) -> Path:
    """Return the root directory of the disk to fill."""
    if isinstance(cluster, HasSealedHosts):
        return cluster.root_of(target)
    if volume := volumes_of(cluster, target).get(str(injection.params.get("disk"))):
        return cluster.lab.folder / volume
    return cluster.lab.hosts[target].folder


def free_bytes(folder: Path) -> int:
    """Return the free space on the file system that holds a directory. Raises OSError."""
    status = os.statvfs(folder)
    return status.f_bavail * status.f_frsize


def _allocate_logs(root: Path) -> None:
    """Give the WAL of etcd and PostgreSQL the space that it has in production. A sealed host may keep it sparse."""
    for _path, directories, names, directory in os.fwalk(f"{root}/"):  # the root itself is a symlink
        if "archive_status" not in directories and not any(name.endswith(".wal") for name in names):
            continue
        for name in names:
            with contextlib.suppress(OSError):  # the file is empty, or has just been removed
                descriptor = os.open(name, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
                with os.fdopen(descriptor, "wb"):
                    os.posix_fallocate(descriptor, 0, os.fstat(descriptor).st_size)


def _fill(folder: Path, left: int) -> None:
    """Grow the ballast file until only ``left`` bytes are free.

    The step is halved whenever it does not fit, because the file system needs some space for its own
    metadata.
    """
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
