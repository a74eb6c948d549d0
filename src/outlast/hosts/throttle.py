"""How fast a host's disk is: limits that the kernel's block I/O controller holds on one loop device.

A limit stays with the device's number when the device is detached, and holds for the next file that is attached there.
So the device is written into the lab's folder before it gets a limit, the lab's removal lifts what stands there, and a
device that is attached for a lab is freed of what a stranger may have left.

In cgroup v1 a limit is not inherited, so it is set for the root group, where the kernel's threads are, and for the
host's. In v2 it is inherited and the root takes none, so it is set for the topmost group above the host's. Others in
that group never notice: the device is the host's alone, and no process is moved.
Sources: Linux, Documentation/admin-guide/cgroup-v1/blkio-controller.rst and cgroup-v2.rst ("IO").

Processes that wait for a slow disk cannot be killed until it has answered; ``lifted`` is for those who must.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from outlast.errors import HostError
from outlast.files import write_atomic
from outlast.hosts.agent import cgroups
from outlast.hosts.base import DiskPace

CONTROLLER: Final = "blkio"
FOLDER: Final = "disks"
SUFFIX: Final = ".pace"
LIMITS: Final = tuple(asdict(DiskPace()))
LOOP_MAJOR: Final = 7
STALLED: Final = DiskPace(write_iops=1)
V2_FILE: Final = "io.max"
V2_KEYS: Final = {"write_iops": "wiops", "read_iops": "riops", "write_bps": "wbps", "read_bps": "rbps"}
V2_LEAST: Final = 2
"""The kernel refuses a limit of 1 in io.max."""


def means() -> str:
    """Name the mechanism that slows a disk down here."""
    name, version = (CONTROLLER, 1) if cgroups.mounted(CONTROLLER) else ("io", 2)
    return f"the {name} controller (cgroup version {version}) on its loop device"


def unavailable() -> str | None:
    """Return why this user or kernel can't slow a disk down, None when it can."""
    if (mount := cgroups.mounted(CONTROLLER)) is not None:
        rules = [_file(mount[0], limit) for limit in LIMITS]
    elif (rule := _io_max("self")) is not None:
        rules = [rule]
    else:
        return (
            "this process is not in a control group that can limit I/O; start it with systemd-run --scope -p "
            "IOAccounting=yes outlast …"
        )
    missing = [rule for rule in rules if not os.access(rule, os.W_OK)]
    return (
        f"cannot write {missing[0]} (requires root and a kernel with CONFIG_BLK_DEV_THROTTLING)"
        if missing
        else None
    )


@dataclass(frozen=True, slots=True)
class Throttle:
    """What the disk of one host is held to. record: the file that says so, below the lab's folder."""

    record: Path

    @property
    def pace(self) -> DiskPace | None:
        """What it is held to, None when it may do what it can."""
        return DiskPace(**self._read()[1]) if self.record.exists() else None

    def hold(self, device: str, pace: DiskPace, init: int | None) -> None:
        """Hold a device (``7:3``) to a pace, instead of the one before. init: a process of its host's group.

        Raises HostError when the kernel refuses.
        """
        before = self._read()[0]
        limits = asdict(pace)
        write_atomic(self.record, json.dumps({"devices": [*before, device], "pace": limits}))
        for old in before:
            lift(old)
        _set(device, limits, init)
        write_atomic(self.record, json.dumps({"devices": [device], "pace": limits}))

    def moved(self, device: str, init: int | None) -> None:
        """Have another device take the place of the one before."""
        if (pace := self.pace) is not None:
            self.hold(device, pace, init)

    def end(self) -> None:
        """Let the disk do what it can; safe to call again."""
        for device in self._read()[0]:
            if not _is_anothers(device, self.record.parent):
                lift(device)
        self.record.unlink(missing_ok=True)

    def stall(self, device: str, init: int | None) -> None:
        """Have a device take next to nothing, until ``go_on``. What it is held to otherwise stays on record."""
        self.hold(device, self.pace or DiskPace(), init)
        _set(device, asdict(STALLED), init)

    def go_on(self, init: int | None) -> None:
        """Hold the disk to what it was held to before ``stall``."""
        if self.pace in (None, DiskPace()):
            self.end()
        else:
            self.moved(self._read()[0][-1], init)

    @contextlib.contextmanager
    def lifted(self, init: int | None) -> Iterator[None]:
        """Let the disk do what it can for a while."""
        devices, limits = self._read()
        for device in devices:
            lift(device)
        try:
            yield
        finally:
            if devices and self.record.exists():  # else it was healed meanwhile
                _set(devices[-1], limits, init)

    def _read(self) -> tuple[list[str], dict[str, int]]:
        try:
            saved = json.loads(self.record.read_text())
        except FileNotFoundError:
            return [], {}
        return list(saved["devices"]), dict(saved["pace"])


def records(lab_folder: Path) -> list[Path]:
    """Return the records of the disks of a lab that are held to a pace."""
    return sorted((lab_folder / FOLDER).glob(f"*{SUFFIX}"))


def end_all(lab_folder: Path) -> None:
    """Let all disks of a lab do what they can; safe to call again, and after its devices have gone."""
    for record in records(lab_folder):
        Throttle(record).end()


def devices(lab_folder: Path) -> frozenset[str]:
    """Return the devices that a lab's folder says were held to a pace."""
    return frozenset(device for record in records(lab_folder) for device in Throttle(record)._read()[0])


def left(devices: Iterable[str], lab_folder: Path) -> list[str]:
    """Return those limits that are still on devices which were a lab's, as words."""
    return [
        f"{path.name.removeprefix('blkio.throttle.')} {value} on block device {device}"
        for device in sorted(devices)
        if not _is_anothers(device, lab_folder / FOLDER)
        for path, value in _held(device)
    ]


def lift(device: str) -> None:
    """Take every limit from a device, in whichever group."""
    for path, _value in _held(device):
        with contextlib.suppress(FileNotFoundError):
            path.write_text(_v2_rule(device, {}) if path.name == V2_FILE else f"{device} 0")


def number_of(device: str) -> str:
    """Return the number of a device (``/dev/loop3``) as rules have it: ``7:3``."""
    device_id = Path(device).stat().st_rdev
    return f"{os.major(device_id)}:{os.minor(device_id)}"


def loop_below(folder: Path, image: Path) -> str:
    """Return the number of the loop device that is mounted on folder. Raises HostError unless it is image's.

    The machine's own disk is never taken for it.
    """
    device_id = folder.stat().st_dev
    device = f"{os.major(device_id)}:{os.minor(device_id)}"
    if os.major(device_id) != LOOP_MAJOR or not (_backing(device) or "").startswith(str(image.resolve())):
        raise HostError(f"the disk of {folder.name} is not mounted")
    return device


def _is_anothers(device: str, folder: Path) -> bool:
    """Whether a device belongs to somebody else by now. folder: where the lab's own images are."""
    backing = _backing(device)
    return backing is not None and not backing.startswith(f"{folder.resolve()}/")


def _backing(device: str) -> str | None:
    try:
        return Path(f"/sys/dev/block/{device}/loop/backing_file").read_text().strip()
    except OSError:
        return None


def _set(device: str, limits: dict[str, int], init: int | None) -> None:
    if (mount := cgroups.mounted(CONTROLLER)) is not None:
        mine = None if init is None else cgroups.group_of(init, CONTROLLER)
        rules = {
            _file(group, limit): f"{device} {value}"
            for group in (mount[0], mine or mount[0])
            for limit, value in limits.items()
        }
    elif (path := _io_max(init or "self")) is not None:
        rules = {path: _v2_rule(device, limits)}
    else:
        raise HostError("the lab is not in a control group that can limit I/O")
    for path, rule in rules.items():
        try:
            path.write_text(rule)
        except OSError as error:
            raise HostError(f"{path}: {rule}: {error.strerror}") from error


def _io_max(pid: int | str) -> Path | None:
    """Return io.max of the topmost v2 group below the root that a process is in; None when there is none."""
    mount, group = cgroups.mounted_v2(), cgroups.group_of(pid, "")
    if mount is None or group is None or group == mount[0]:
        return None
    path = mount[0] / group.relative_to(mount[0]).parts[0] / V2_FILE
    return path if path.exists() else None


def _v2_rule(device: str, limits: dict[str, int]) -> str:
    """Return a line for io.max. A limit that is 0 or left out is lifted."""
    values = {name: max(value, V2_LEAST) for name, value in limits.items() if value}
    return " ".join((device, *(f"{key}={values.get(name, 'max')}" for name, key in V2_KEYS.items())))


def _held(device: str) -> list[tuple[Path, str]]:
    """Return the limits that a device has: the file of each, and its value. Reads up to four files a group."""
    paths: list[Path] = []
    if mount := cgroups.mounted(CONTROLLER):
        paths = [_file(Path(group), limit) for group, _below, _files in os.walk(mount[0]) for limit in LIMITS]
    elif mount := cgroups.mounted_v2():
        paths = list(mount[0].glob(f"*/{V2_FILE}"))
    held = []
    for path in paths:
        with contextlib.suppress(OSError):
            rules = (line.partition(" ") for line in path.read_text().splitlines())
            held += [(path, value) for number, _, value in rules if number == device]
    return held


def _file(group: Path, limit: str) -> Path:
    """Return a limit's file: ``write_iops`` is blkio.throttle.write_iops_device."""
    return group / f"blkio.throttle.{limit}_device"
