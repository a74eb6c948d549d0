"""The directories that a lab's hosts share, such as a WAL archive.

A share stands for a network file system, so a host that is cut off from the network loses it. Otherwise an isolated
primary would hand its last commits to the standbys through the archive, and the drill would hide their loss.

Each shared path is a link through ``ACCESS``, which is itself a link to the mounted shares. Removing that one link cuts
the host off, needs no privilege, and outlasts a reboot.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

MOUNTED: Final = "/var/lib/outlast/mounted"
ACCESS: Final = "/var/lib/outlast/shares"
_PARTITIONS: Final = "partitions"
"""In a host's directory, outside its root: one empty file for each partition that cuts the host off now."""


class HostShares:
    """One host's access to the shares.

    Args:
        root: The host's root, as this process sees it.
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
        """Take the shares away, if the host has any."""
        if not self._mounted.exists():
            return
        self._partitions.mkdir(exist_ok=True)
        (self._partitions / partition).touch()
        self._access.unlink(missing_ok=True)

    def restore(self, partition: str) -> None:
        """Give the shares back, unless another partition still cuts the host off."""
        if not self.was_cut:
            return
        (self._partitions / partition).unlink(missing_ok=True)
        if not any(self._partitions.iterdir()) and not self._access.is_symlink():
            self._access.symlink_to(MOUNTED)
