"""The base class of the disk faults, and helpers that find and remount a node's disks."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.base.files import exclusive_lock
from outlast._internal.drill.faults.base import Fault, Injection, Mechanism
from outlast._internal.drill.faults.host.host_state import power_back
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Ability, Disk
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts

LOCK: Final = "disks.lock"
MOUNT_S: Final = 30.0


class DiskFault(Fault):
    """A fault that affects its targets' disks. Only nodes have dedicated disks, and only with ``disks=on``."""

    mechanism = Mechanism.DISK
    scope = Scope.NODES

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require a lab that supports dedicated disks and was started with them."""
        if reason := cluster.lab.lacks(Ability.DISK):
            return reason
        if cluster.spec.disks:
            return None
        return "the nodes have no dedicated disks; start the lab with --set disks=on"

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Check that each target has a dedicated disk. Raises HostError.

        The check is skipped if the hosts have their own root file systems (``HasSealedHosts``).
        """
        if not isinstance(cluster, HasSealedHosts):
            for target in targets:
                disk_of(cluster, target)
        return Injection(self.name, targets, params)


async def mount_again(cluster: Cluster, targets: Sequence[str]) -> None:
    """Remount the targets' stopped disks, then boot the targets and start their services.

    A host is powered off before its disks are remounted. The remounting runs under a lock, because two faults on
    the same disk may be healed at the same time.
    """
    async with exclusive_lock(
        cluster.lab.folder / LOCK, MOUNT_S, "another process is still mounting this lab's disks"
    ):
        for target in targets:
            if stopped := [disk for disk in disks_of(cluster, target) if disk.is_stopped]:
                await cluster.lab.hosts[target].power_off()
                for disk in stopped:
                    await disk.start()
    await power_back(cluster, targets)


def disk_of(cluster: Cluster, target: str) -> Disk:
    """Return a host's dedicated disk. Raises HostError if it has none."""
    disk = cluster.lab.hosts[target].disk
    if disk is None:
        raise HostError(f"{target} has no dedicated disk")
    return disk


def disks_of(cluster: Cluster, target: str) -> list[Disk]:
    """Return a host's dedicated disk, followed by its extra volumes. Raises HostError if it has no disk."""
    disk = disk_of(cluster, target)
    return [disk, *map(disk.volume, volumes_of(cluster, target).values())]


def volumes_of(cluster: Cluster, target: str) -> Mapping[str, str]:
    """Return a node's extra volumes, as a mapping from purpose (such as "wal") to subdirectory of the lab."""
    return system(cluster.spec.system).volumes(cluster.spec, target)
