"""Power is lost and with it every write that was not fsynced: host and disk end at the same moment.

The disk goes first, so nothing more reaches it, then the cable, then all processes: some milliseconds in all. In these
a server that acknowledges only what is on stable storage has nothing new to acknowledge, for its fsync fails. What was
acknowledged sooner is gone when the host boots; with the cable first, a sync under way would still end in time.
"""

from __future__ import annotations

import asyncio
from typing import Final

from outlast.faults.base import Effect, End, Fault, Injection
from outlast.faults.disk.disk_fault import DiskFault, disks_of, mount_again
from outlast.faults.host.host_state import answers
from outlast.faults.probes import power_ended
from outlast.history.history import POWER_LOSS
from outlast.systems.base import Cluster


class PowerLoss(DiskFault):
    """All targets at once. Healing mounts the disks, whose journals are replayed, and boots the hosts."""

    name = POWER_LOSS
    about = "power off a host and discard all writes that were not fsynced"
    on = "one-standby"
    keeps_power_off = True

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Disks, cables, processes."""
        hosts = [cluster.lab.hosts[target] for target in injection.targets]
        disks = [disk for target in injection.targets for disk in disks_of(cluster, target)]
        await asyncio.gather(*(disk.stop() for disk in disks))
        await asyncio.gather(*(host.plug(False) for host in hosts if host.is_on))
        await asyncio.gather(*(disk.drop_unwritten() for disk in disks))
        await asyncio.gather(*(host.power_off() for host in hosts))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """The hosts are silent and nothing can be written to their disks."""
        for target in injection.targets:
            if how := await answers(cluster, target):
                return Effect(False, f"{target} {how}")
            if not all(disk.is_stopped for disk in disks_of(cluster, target)):
                return Effect(False, f"{target}: the disk still accepts writes")
        return Effect(True, f"{', '.join(injection.targets)}: unreachable, and all disk writes have stopped")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """The host must stay off."""
        return power_ended(cluster.lab.hosts[injection.targets[0]])

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Mount, boot, start."""
        await mount_again(cluster, injection.targets)


FAULTS: Final[tuple[Fault, ...]] = (PowerLoss(),)
