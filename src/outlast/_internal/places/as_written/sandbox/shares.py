"""The directories that a lab's hosts share, such as a WAL archive.

A share simulates a network file system, so a host that is cut off from the network loses access. Otherwise an isolated
primary would pass its last commits to the standbys through the archive, and the drill would hide their loss.

Each shared path is a symlink through ``ACCESS``, which is itself a symlink to the mounted shares. Removing ``ACCESS``
cuts the host off. That needs no privileges, and stays in effect after a reboot.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

MOUNTED: Final = "/var/lib/outlast/mounted"
ACCESS: Final = "/var/lib/outlast/shares"
_PARTITIONS: Final = "partitions"
"""The name of the directory that records which network partitions currently isolate a host.

It is next to the host's root directory, and has one empty file for each partition.
"""


class HostShares:
    """Cuts and restores one host's access to the shared directories.

    Args:
        root: The path of the host's root directory on this machine.
        folder: The host's directory in the lab.
    """

    def __init__(self, root: Path, folder: Path) -> None:
        self._access = root / ACCESS.lstrip("/")
        self._mounted = root / MOUNTED.lstrip("/")
        self._partitions = folder / _PARTITIONS

    @property
    def was_cut(self) -> bool:
        """Whether a partition has ever cut the host off."""
        return self._partitions.exists()

    def cut(self, partition: str) -> None:
        """Cut the host off from the shared directories, if it has any. `partition` is the network partition's ID."""
        if not self._mounted.exists():
            return
        self._partitions.mkdir(exist_ok=True)
        (self._partitions / partition).touch()
        self._access.unlink(missing_ok=True)

    def restore(self, partition: str) -> None:
        """Restore access to the shared directories, unless another network partition still isolates the host."""
        if not self.was_cut:
            return
        (self._partitions / partition).unlink(missing_ok=True)
        if not any(self._partitions.iterdir()) and not self._access.is_symlink():
            self._access.symlink_to(MOUNTED)
