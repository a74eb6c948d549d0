"""Throttles a host's disk, by setting limits on its loop device in the kernel's block I/O controller.

A limit belongs to the device number. The limit remains after the device is detached, and applies to the next file
that is attached there. Three things guard against stale limits. First, a device is recorded in the lab's directory
before it gets a limit. Second, destroying the lab removes the recorded limits. Third, when a device is attached for
a lab, any limits left by other labs are cleared.

In cgroup v1, limits are not inherited, so they are set both on the root group, which holds the kernel
threads, and on the host's group. In cgroup v2, they are inherited but the root group cannot have any, so they
are set on the topmost non-root ancestor of the host's group. Other processes in that group are unaffected,
because only the host uses the device and no process is moved. Sources: Linux,
Documentation/admin-guide/cgroup-v1/blkio-controller.rst and cgroup-v2.rst ("IO").

A process that is blocked on a slow disk cannot be killed until its I/O completes. Use ``Throttle.lifted`` to
suspend the limits while killing it.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.files import write_atomic
from outlast._internal.lab.hosts.agent import cgroups
from outlast._internal.lab.hosts.base import DiskPace

CONTROLLER: Final = "blkio"
FOLDER: Final = "disks"
SUFFIX: Final = ".pace"
LIMITS: Final = tuple(asdict(DiskPace()))
LOOP_MAJOR: Final = 7
STALLED: Final = DiskPace(write_iops=1)
V2_FILE: Final = "io.max"
V2_KEYS: Final = {"write_iops": "wiops", "read_iops": "riops", "write_bps": "wbps", "read_bps": "rbps"}
V2_LEAST: Final = 2
"""The smallest limit that can be written to io.max. The kernel rejects a limit of 1."""


def means() -> str:
    """Describe the mechanism that throttles disks on this machine."""
    name, version = (CONTROLLER, 1) if cgroups.mounted(CONTROLLER) else ("io", 2)
    return f"the {name} controller (cgroup version {version}) on its loop device"


def unavailable() -> str | None:
    """Return the reason why this user or kernel cannot throttle a disk, or None if it can."""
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
    """The I/O limits of one host's disk.

    Devices are given as ``major:minor``, such as ``7:3``. The ``init`` parameter of the methods is the pid of
    any process in the host's control group.

    Attributes:
        record: The file in the lab's directory that records the limits and the devices that have them.
    """

    record: Path

    @property
    def pace(self) -> DiskPace | None:
        """The recorded I/O limits, or None if the disk is not throttled."""
        return DiskPace(**self.read_record()[1]) if self.record.exists() else None

    def hold(self, device: str, pace: DiskPace, init: int | None) -> None:
        """Apply I/O limits to a device, and remove them from any device that was recorded before.

        Raises HostError if the kernel rejects the limits.
        """
        before = self.read_record()[0]
        limits = asdict(pace)
        write_atomic(self.record, json.dumps({"devices": [*before, device], "pace": limits}))
        for old in before:
            lift(old)
        _set(device, limits, init)
        write_atomic(self.record, json.dumps({"devices": [device], "pace": limits}))

    def moved(self, device: str, init: int | None) -> None:
        """Move the current limits, if any, to a new device."""
        if (pace := self.pace) is not None:
            self.hold(device, pace, init)

    def end(self) -> None:
        """Remove the limits and their record. Safe to repeat."""
        for device in self.read_record()[0]:
            if not _belongs_to_other_lab(device, self.record.parent):
                lift(device)
        self.record.unlink(missing_ok=True)

    def stall(self, device: str, init: int | None) -> None:
        """Block nearly all writes to a device until ``go_on`` is called. The record keeps the previous limits."""
        self.hold(device, self.pace or DiskPace(), init)
        _set(device, asdict(STALLED), init)

    def go_on(self, init: int | None) -> None:
        """Restore the limits that the disk had before ``stall``."""
        if self.pace in (None, DiskPace()):
            self.end()
        else:
            self.moved(self.read_record()[0][-1], init)

    @contextlib.contextmanager
    def lifted(self, init: int | None) -> Iterator[None]:
        """Suspend the limits for the duration of the ``with`` block."""
        devices, limits = self.read_record()
        for device in devices:
            lift(device)
        try:
            yield
        finally:
            if devices and self.record.exists():  # a missing record means that the fault has been healed
                _set(devices[-1], limits, init)

    def read_record(self) -> tuple[list[str], dict[str, int]]:
        try:
            saved = json.loads(self.record.read_text())
        except FileNotFoundError:
            return [], {}
        return list(saved["devices"]), dict(saved["pace"])


def records(lab_folder: Path) -> list[Path]:
    """Return the record files of a lab's throttled disks."""
    return sorted((lab_folder / FOLDER).glob(f"*{SUFFIX}"))


def end_all(lab_folder: Path) -> None:
    """Remove the I/O limits from all of a lab's disks. Safe to repeat, even after the devices are detached."""
    for record in records(lab_folder):
        Throttle(record).end()


def devices(lab_folder: Path) -> frozenset[str]:
    """Return the devices that are recorded as throttled in a lab's directory."""
    return frozenset(device for record in records(lab_folder) for device in Throttle(record).read_record()[0])


def left(devices: Iterable[str], lab_folder: Path) -> list[str]:
    """Describe the limits that remain on a lab's former devices, skipping devices that now back other files."""
    return [
        f"{path.name.removeprefix('blkio.throttle.')} {value} on block device {device}"
        for device in sorted(devices)
        if not _belongs_to_other_lab(device, lab_folder / FOLDER)
        for path, value in _held(device)
    ]


def lift(device: str) -> None:
    """Remove all limits from a device, in every control group where Outlast could have set them."""
    for path, _value in _held(device):
        with contextlib.suppress(FileNotFoundError):
            path.write_text(_v2_rule(device, {}) if path.name == V2_FILE else f"{device} 0")


def number_of(device: str) -> str:
    """Return a device's number in the form that cgroup files use, such as ``7:3`` for ``/dev/loop3``."""
    device_id = Path(device).stat().st_rdev
    return f"{os.major(device_id)}:{os.minor(device_id)}"


def loop_below(folder: Path, image: Path) -> str:
    """Return the number of the loop device that is mounted on ``folder``.

    Raises HostError unless the device is backed by ``image``, so that the machine's own disk is never
    throttled by mistake.
    """
    device_id = folder.stat().st_dev
    device = f"{os.major(device_id)}:{os.minor(device_id)}"
    if os.major(device_id) != LOOP_MAJOR or not (_backing(device) or "").startswith(str(image.resolve())):
        raise HostError(f"the disk of {folder.name} is not mounted")
    return device


def _belongs_to_other_lab(device: str, folder: Path) -> bool:
    """Return whether a loop device is now backed by a file outside ``folder``, the lab's image directory."""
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
    """Return the io.max file of a process's topmost non-root cgroup v2 group, or None if there is none."""
    mount, group = cgroups.mounted_v2(), cgroups.group_of(pid, "")
    if mount is None or group is None or group == mount[0]:
        return None
    path = mount[0] / group.relative_to(mount[0]).parts[0] / V2_FILE
    return path if path.exists() else None


def _v2_rule(device: str, limits: dict[str, int]) -> str:
    """Return a line for io.max. A limit that is 0 or missing is written as unlimited."""
    values = {name: max(value, V2_LEAST) for name, value in limits.items() if value}
    return " ".join((device, *(f"{key}={values.get(name, 'max')}" for name, key in V2_KEYS.items())))


def _held(device: str) -> list[tuple[Path, str]]:
    """Return the file and value of each limit on a device. This reads up to four files per control group."""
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
    """Return the cgroup v1 file for a limit, such as blkio.throttle.write_iops_device for ``write_iops``."""
    return group / f"blkio.throttle.{limit}_device"
