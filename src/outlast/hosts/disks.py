"""Disks that can lose power: a file as a loop device with ext4, mounted where its host's files are.

The image in the lab's folder is made first, so that whatever is left of a disk can be found from it. A loop device
goes with its last mount (autoclear); mounts inside the lab go with the lab, and ``remove`` undoes those outside.

Losing power is ext4's own shutdown: from that moment nothing more reaches the device, neither data nor journal, and
what was not synced is gone; the next mount replays the journal. So do xfstests test crash consistency
(EXT4_IOC_SHUTDOWN in Linux' include/uapi/linux/ext4.h).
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

from outlast.errors import HostError
from outlast.files import atomic_path
from outlast.hosts import throttle
from outlast.hosts.base import DiskPace
from outlast.hosts.mounts import mount_points_below, mounts
from outlast.pace import scaled

FOLDER: Final = throttle.FOLDER
SIZE_BYTES: Final = 2 * 1024**3
"""Of the file system; the image is sparse and holds what is written."""

PROGRAMS: Final = ("losetup", "mkfs.ext4", "mount", "umount")
OPTIONS: Final = "noatime,errors=remount-ro"
TIMEOUT_S: Final = 30.0
STALL_S: Final = 0.05
_SHUTDOWN: Final = 0x8004587D
_NO_LOG_FLUSH: Final = 2


def unavailable() -> str | None:
    """Return why this user or machine can't make disks, None when it can."""
    if os.geteuid() != 0:
        return "per-node disks require root, because ordinary users cannot set up loop devices"
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    if missing:
        return f"cannot find {', '.join(missing)} (install the packages mount and e2fsprogs)"
    return None if Path("/dev/loop-control").exists() else "this kernel has no loop devices"


class LoopDisk:
    """The disk of one host. See outlast.hosts.base.Disk. place: where it is mounted, if not at the host's folder."""

    def __init__(self, lab_folder: Path, host: str, place: Path | None = None) -> None:
        self._lab_folder = lab_folder
        self._image = lab_folder / FOLDER / f"{host}.img"
        self._place = place or lab_folder / "hosts" / host
        self._kept = self._image.with_suffix(".kept")
        self._throttle = throttle.Throttle(self._image.with_suffix(throttle.SUFFIX))

    @property
    def exists(self) -> bool:
        """Whether this host has one."""
        return self._image.exists()

    def volume(self, name: str) -> LoopDisk:
        """Return the disk that is mounted at a folder below the lab's."""
        return type(self)(self._lab_folder, name, self._lab_folder / name)

    async def make(self) -> None:
        """Make it, empty, and mount it; before the lab's own processes are started. Raises HostError."""
        self._image.parent.mkdir(exist_ok=True, mode=0o700)
        with self._image.open("xb") as file:
            file.truncate(SIZE_BYTES)
        self._place.mkdir(parents=True, mode=0o700)
        await _run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard",
                   str(self._image))  # fmt: skip
        await _detach(await self._attach_and_mount())

    async def stop(self) -> None:
        """Cut its power.

        Where the kernel can hold it up, it takes next to nothing for a moment before: what is acknowledged all the same
        was on no disk. Without that, only a power loss in the millisecond of a sync would show it.
        """
        if throttle.unavailable() is None and not self.is_stopped:
            self._throttle.stall(throttle.loop_below(self._place, self._image), self._init)
            await asyncio.sleep(STALL_S)
        await asyncio.to_thread(self._stop)

    async def drop_unwritten(self) -> None:
        """Keep the image as it is now, and let what was held up go to the old one."""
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
            return  # it has no power already
        try:
            fcntl.ioctl(place, _SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
        except OSError as error:
            raise HostError(f"cannot shut down the disk of {self._place.name}: {error.strerror}") from error
        finally:
            os.close(place)

    async def fail(self) -> None:
        """Have ext4 find an error: it turns read-only. Raises HostError."""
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
        """Whether nothing reaches it any more: a file cannot be made there."""
        probe = self._place / ".probe"
        try:
            probe.touch()
            probe.unlink()
        except OSError:
            return True
        return False

    async def start(self) -> None:
        """Give it power again: its journal is replayed. The host must be off. Raises HostError."""
        if not self.is_stopped:
            return
        # Other hosts' namespaces still hold the dead mount, so the same device would give the same dead file
        # system again. And the kernel may write old buffers to that device yet, so the image becomes another file.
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
        self.renew_pace()  # a slow disk is slow after a loss of power too

    def renew_pace(self) -> None:
        """Apply its pace, if it has one, to the device and the control group that the host has now."""
        if self.pace is not None:
            self._throttle.moved(throttle.loop_below(self._place, self._image), self._init)

    async def _mount_in_lab(self, device: str) -> None:
        """Mount a new device inside the lab, for runtimes whose labs do not see the machine's new mounts."""

    async def sync(self) -> None:
        """Have everything written so far reach the device."""
        place = os.open(self._place, os.O_RDONLY | os.O_DIRECTORY)
        try:
            await asyncio.to_thread(os.fsync, place)
        finally:
            os.close(place)
        await _run("sync", "--file-system", str(self._place))

    @property
    def pace(self) -> DiskPace | None:
        """What it is held to, None when it may do what it can."""
        return self._throttle.pace

    @property
    def pace_means(self) -> str:
        """By what it is held to a pace, in words."""
        return throttle.means()

    async def set_pace(self, pace: DiskPace | None) -> None:
        """Hold it to a pace, also when it is mounted anew; None: no more. Raises HostError."""
        if pace is None:
            self._throttle.end()
        else:
            self._throttle.hold(throttle.loop_below(self._place, self._image), pace, self._init)

    def at_full_speed(self) -> contextlib.AbstractContextManager[None]:
        """Have no process wait for it for a while: one that waits for a disk does not die before it answers."""
        return self._throttle.lifted(self._init)

    @property
    def _init(self) -> int | None:
        """A process in the host's control group, by its pid on the machine; a runtime knows one."""
        return None

    async def _attach_and_mount(self) -> str:
        device = (await _run("losetup", "--find", "--show", str(self._image))).strip()
        throttle.lift(throttle.number_of(device))  # what a lab that nobody took down may have left there
        try:
            await _run("mount", "-t", "ext4", "-o", OPTIONS, device, str(self._place))
        except HostError:
            await _detach(device)
            raise
        return device


async def make_all(lab_folder: Path, hosts: Sequence[str], volumes: Sequence[str] = ()) -> None:
    """Make a disk for each host, and for each volume: a folder below the lab's. Raises HostError."""
    disks = [LoopDisk(lab_folder, host) for host in hosts]
    disks += [LoopDisk(lab_folder, name, lab_folder / name) for name in volumes]
    await asyncio.gather(*(disk.make() for disk in disks))


async def share_mounts(folder: Path) -> None:
    """Make a new folder whose later mounts propagate to containers that bind it. Source: mount_namespaces(7)."""
    folder.mkdir(mode=0o700)
    await _run("mount", "--bind", "--make-shared", str(folder), str(folder))


def remove(lab_folder: Path) -> None:
    """Unmount all that is mounted below a lab's folder and free its loop devices; safe to call again."""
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
    """Have a loop device go with its last mount, or at once when there is none."""
    await _run("losetup", "--detach", device)


async def _run(*argv: str) -> str:
    process = await asyncio.create_subprocess_exec(
        *argv, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE
    )
    async with asyncio.timeout(scaled(TIMEOUT_S)):
        out, err = await process.communicate()
    if process.returncode != 0:
        raise HostError(f"{' '.join(argv)}: {err.decode(errors='replace').strip()}")
    return out.decode()
