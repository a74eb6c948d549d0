"""Simulates a disk error, after which ext4 makes the file system read-only (errors=remount-ro).

The error is triggered through /sys/fs/ext4/<device>/trigger_fs_error. Everything after that is the kernel's
real error handling.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.drill.faults.base import Effect, End, Fault, Injection
from outlast._internal.drill.faults.disk.disk_fault import DiskFault, disk_of, mount_again
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import Ending


class DiskReadOnly(DiskFault):
    """Makes a disk read-only. Its files can still be read, but writes fail and unsynced data may be lost."""

    name = "disk_read_only"
    about = "make a node's disk read-only, as after an I/O error"

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            await disk_of(cluster, target).fail()

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that writes fail and that reads still work."""
        for target in injection.targets:
            if not disk_of(cluster, target).is_stopped:
                return Effect(False, f"{target}: the disk still accepts writes")
            try:
                held = [path for path in cluster.lab.hosts[target].folder.iterdir() if path.is_file()]
                read = any(path.read_bytes() for path in held) or not held
            except OSError as error:
                return Effect(False, f"{target}: cannot read from the disk: {error}")
            if not read:
                return Effect(False, f"{target}: reading from the disk returned no data")
        return Effect(True, f"{', '.join(injection.targets)}: the disk is read-only")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if the disk accepts writes again."""
        (target,) = injection.targets
        return (
            None
            if disk_of(cluster, target).is_stopped
            else End(Ending.LEAKED, f"the disk of {target} accepts writes again")
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Power the host off, remount its disk and power it on again, as an operator would."""
        await mount_again(cluster, injection.targets)


FAULTS: Final[tuple[Fault, ...]] = (DiskReadOnly(),)
