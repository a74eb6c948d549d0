"""Simulates a power loss that stops both the host and its disks, and discards the writes that are only in memory.

The fault stops the disks, then disconnects the network, and then kills all processes. The disks come first, because a
sync in progress could otherwise complete while the network is being disconnected.

Once the disks have stopped, fsync fails. A server that acknowledges only durable writes therefore acknowledges
nothing new during the remaining steps. If a server acknowledged writes before they were durable, those writes may be
missing when the host boots.
"""

from __future__ import annotations

import asyncio
from typing import Final

from outlast._internal.drill.faults.base import Effect, End, Fault, Injection
from outlast._internal.drill.faults.disk.disk_fault import DiskFault, disks_of, mount_again
from outlast._internal.drill.faults.host.host_state import answers
from outlast._internal.drill.faults.probes import power_ended
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import POWER_LOSS


class PowerLoss(DiskFault):
    """Cuts power to all targets at once.

    Healing remounts the disks, replaying their journals, and boots the hosts.
    """

    name = POWER_LOSS
    about = "power off a host and discard the writes that have not reached its disk"
    on = "one-standby"
    keeps_power_off = True

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Stop the disks, disconnect the hosts, discard the unsynced writes, and kill the processes, in that order."""
        hosts = [cluster.lab.hosts[target] for target in injection.targets]
        disks = [disk for target in injection.targets for disk in disks_of(cluster, target)]
        await asyncio.gather(*(disk.stop() for disk in disks))
        await asyncio.gather(*(host.plug(False) for host in hosts if host.is_on))
        await asyncio.gather(*(disk.drop_unwritten() for disk in disks))
        await asyncio.gather(*(host.power_off() for host in hosts))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the hosts are unreachable and that their disks reject writes."""
        for target in injection.targets:
            if how := await answers(cluster, target):
                return Effect(False, f"{target} {how}")
            if not all(disk.is_stopped for disk in disks_of(cluster, target)):
                return Effect(False, f"{target}: the disk still accepts writes")
        return Effect(True, f"{', '.join(injection.targets)}: unreachable, and all disk writes have stopped")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if the host is on again."""
        return power_ended(cluster.lab.hosts[injection.targets[0]])

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Remount the disks, boot the hosts and start their services."""
        await mount_again(cluster, injection.targets)


FAULTS: Final[tuple[Fault, ...]] = (PowerLoss(),)
