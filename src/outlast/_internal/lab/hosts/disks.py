"""Per-host disks that can lose power: an image file with ext4, loop-mounted on the host's directory.

A disk's image is created in the lab's directory before its loop device and its mount. Any leftover device or mount
can therefore be traced from that directory. A loop device is released with its last mount (autoclear). Mounts inside
the lab disappear with the lab, and ``remove`` unmounts the mounts outside the lab.

Power loss is simulated with ext4's shutdown ioctl. From that moment neither data nor journal reaches the
device, so anything that is only in memory is lost, and the next mount replays the journal. xfstests tests crash
consistency in the same way. Source: EXT4_IOC_SHUTDOWN in Linux's include/uapi/linux/ext4.h.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.files import atomic_path
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import throttle
from outlast._internal.lab.hosts.base import DiskPace
from outlast._internal.lab.hosts.mounts import mount_points_below, mounts

FOLDER: Final = throttle.FOLDER
SIZE_BYTES: Final = 2 * 1024**3
"""The size of each disk's file system, in bytes. The image is sparse, so only written data takes up space."""

PROGRAMS: Final = ("losetup", "mkfs.ext4", "mount", "umount")
OPTIONS: Final = "noatime,errors=remount-ro"
TIMEOUT_S: Final = 30.0
STALL_S: Final = 0.05
_SHUTDOWN: Final = 0x8004587D
_NO_LOG_FLUSH: Final = 2


def unavailable() -> str | None:
    """Return why per-host disks are unavailable to this user on this machine, or None if they are available."""
    if os.geteuid() != 0:
        return "per-node disks require root, because ordinary users cannot set up loop devices"
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"cannot find {', '.join(missing)} (install the packages mount and e2fsprogs)"
    return None if Path("/dev/loop-control").exists() else "this kernel has no loop devices"


class LoopDisk:
    """A disk on a loop device. Implements ``lab.hosts.base.Disk``.

    Args:
        place: The mount point. The default is the host's directory.
    """

    def __init__(self, lab_folder: Path, host: str, place: Path | None = None) -> None:
        self._lab_folder = lab_folder
        self._image = lab_folder / FOLDER / f"{host}.img"
        self._place = place or lab_folder / "hosts" / host
        self._kept = self._image.with_suffix(".kept")
        self._throttle = throttle.Throttle(self._image.with_suffix(throttle.SUFFIX))

    @property
    def exists(self) -> bool:
        """Whether the disk's image has been created."""
        return self._image.exists()

    def volume(self, name: str) -> LoopDisk:
        """Return the disk whose mount point is the subdirectory ``name`` of the lab's directory."""
        return type(self)(self._lab_folder, name, self._lab_folder / name)

    async def make(self) -> None:
        """Create an empty disk and mount it. Call this before the lab's processes start. Raises HostError."""
        self._image.parent.mkdir(exist_ok=True, mode=0o700)
        with self._image.open("xb") as file:
            file.truncate(SIZE_BYTES)
        self._place.mkdir(parents=True, mode=0o700)
        await _run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard",
                   str(self._image))  # fmt: skip
        await _detach(await self._attach_and_mount())

    async def stop(self) -> None:
        """Simulate a power loss.

        If the kernel supports throttling, the disk's writes are first stalled for a moment. Any commit that
        the server acknowledges during the stall without waiting for the disk is then lost. Without the stall,
        only a power loss in the very millisecond of a sync would expose such a server.
        """
        if throttle.unavailable() is None and not self.is_stopped:
            self._throttle.stall(throttle.loop_below(self._place, self._image), self._init)
            await asyncio.sleep(STALL_S)
        await asyncio.to_thread(self._stop)

    async def drop_unwritten(self) -> None:
        """Discard the writes that ``stop`` held back just before it simulated the power loss.

        This method copies the disk image without those writes, and then lets the writes finish on the old image. The
        next ``start`` replaces the old image with the copy.
        """
        if self._throttle.pace is not None:
            await self._keep()
            self._throttle.go_on(self._init)

    async def _keep(self) -> None:
        with atomic_path(self._kept) as copy:
            await _run("cp", "--sparse=always", str(self._image), str(copy))

    def _stop(self) -> None:
        try:
            place = os.open(self._place, os.O_RDONLY | os.O_DIRECTORY)
        except OSError:
            return  # the disk has already lost power
        try:
            fcntl.ioctl(place, _SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
        except OSError as error:
            raise HostError(f"cannot shut down the disk of {self._place.name}: {error.strerror}") from error
        finally:
            os.close(place)

    async def fail(self) -> None:
        """Trigger an ext4 error, which makes the file system read-only. Raises HostError."""
        if self.is_stopped:
            return
        device = next(
            (source for source, point in reversed(list(mounts())) if point == str(self._place)), None
        )
        if device is None:
            raise HostError(f"the disk of {self._place.name} is not mounted")
        switch = Path("/sys/fs/ext4") / Path(device).name / "trigger_fs_error"
        try:
            switch.write_text("outlast")
        except OSError as error:
            raise HostError(f"{self._place.name}: {switch}: {error.strerror}") from error

    @property
    def is_stopped(self) -> bool:
        """Whether the disk rejects writes, which is tested by creating a file on it."""
        probe = self._place / ".probe"
        try:
            probe.touch()
            probe.unlink()
        except OSError:
            return True
        return False

    async def start(self) -> None:
        """Remount a stopped disk, which replays its journal. The host must be off. Raises HostError."""
        if not self.is_stopped:
            return
        # The file system that was shut down is still mounted in other hosts' namespaces. Mounting the same device
        # again would reuse that unusable file system. The kernel may also still write old buffers to that device.
        # Therefore, attach a copy of the image to a new device.
        if not self._kept.exists():
            await self._keep()
        self._kept.rename(self._image)
        with contextlib.suppress(HostError):
            await _run("umount", "--lazy", str(self._place))
        device = await self._attach_and_mount()
        try:
            await self._mount_in_lab(device)
        finally:
            await _detach(device)
        self.renew_pace()  # I/O limits survive a power loss

    def renew_pace(self) -> None:
        """Reapply the I/O limits, if any, to the host's current device and control group."""
        if self.pace is not None:
            self._throttle.moved(throttle.loop_below(self._place, self._image), self._init)

    async def _mount_in_lab(self, device: str) -> None:
        """Mount a new loop device inside the lab too. This does nothing by default.

        In some runtimes, a running lab does not see the machine's new mounts. Their subclasses override this method.
        """

    async def sync(self) -> None:
        """Flush all pending writes to the device."""
        place = os.open(self._place, os.O_RDONLY | os.O_DIRECTORY)
        try:
            await asyncio.to_thread(os.fsync, place)
        finally:
            os.close(place)
        await _run("sync", "--file-system", str(self._place))

    @property
    def pace(self) -> DiskPace | None:
        """The current I/O limits, or None if the disk is not throttled."""
        return self._throttle.pace

    @property
    def pace_means(self) -> str:
        """A description of the mechanism that enforces the I/O limits."""
        return throttle.means()

    async def set_pace(self, pace: DiskPace | None) -> None:
        """Set the I/O limits, which survive a remount, or remove them if ``pace`` is None. Raises HostError."""
        if pace is None:
            self._throttle.end()
        else:
            self._throttle.hold(throttle.loop_below(self._place, self._image), pace, self._init)

    def at_full_speed(self) -> contextlib.AbstractContextManager[None]:
        """Return a context manager that suspends the I/O limits.

        Suspend the limits while killing a host. A process that is blocked on disk I/O cannot die until that I/O
        completes.
        """
        return self._throttle.lifted(self._init)

    @property
    def _init(self) -> int | None:
        """The pid of a process in the host's control group, as seen from outside the lab. Subclasses override this."""
        return None

    async def _attach_and_mount(self) -> str:
        device = (await _run("losetup", "--find", "--show", str(self._image))).strip()
        throttle.lift(throttle.number_of(device))  # clear limits left by a lab that was never removed
        try:
            await _run("mount", "-t", "ext4", "-o", OPTIONS, device, str(self._place))
        except HostError:
            await _detach(device)
            raise
        return device


async def make_all(lab_folder: Path, hosts: Sequence[str], volumes: Sequence[str] = ()) -> None:
    """Create a disk for each host and for each volume (a subdirectory of the lab's directory). Raises HostError."""
    disks = [LoopDisk(lab_folder, host) for host in hosts]
    disks += [LoopDisk(lab_folder, name, lab_folder / name) for name in volumes]
    await asyncio.gather(*(disk.make() for disk in disks))


async def share_mounts(folder: Path) -> None:
    """Create a directory whose future mounts propagate to containers that bind it. Source: mount_namespaces(7)."""
    folder.mkdir(mode=0o700)
    await _run("mount", "--bind", "--make-shared", str(folder), str(folder))


def remove(lab_folder: Path) -> None:
    """Unmount everything under a lab's directory and release its loop devices. Safe to repeat."""
    throttle.end_all(lab_folder)
    below = str(lab_folder) + "/"
    for point in reversed(mount_points_below(lab_folder)):
        subprocess.run(
            ["umount", "--lazy", point], capture_output=True, timeout=scaled(TIMEOUT_S), check=False
        )
    for loop in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            if loop.read_text().startswith(below):
                argv = ["losetup", "--detach", f"/dev/{loop.parent.parent.name}"]
                subprocess.run(argv, capture_output=True, timeout=scaled(TIMEOUT_S), check=False)


async def _detach(device: str) -> None:
    """Release a loop device when its last mount is removed, or immediately if it is not mounted."""
    await _run("losetup", "--detach", device)


async def _run(*argv: str) -> str:
    process = await asyncio.create_subprocess_exec(
        *argv, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE
    )
    try:
        async with asyncio.timeout(scaled(TIMEOUT_S)):
            out, err = await process.communicate()
    except TimeoutError:
        process.kill()
        raise HostError(f"{' '.join(argv)} did not finish within {scaled(TIMEOUT_S):g} s") from None
    if process.returncode != 0:
        raise HostError(f"{' '.join(argv)}: {err.decode(errors='replace').strip()}")
    return out.decode()
