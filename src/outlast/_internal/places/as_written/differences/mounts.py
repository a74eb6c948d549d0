"""Finds the lines of /etc/fstab that may stop a boot, or keep the cluster from its files. No lab mounts them.

Sources: fstab(5), systemd.mount(5), mount(8), ext4(5), xfs(5), btrfs(5) and tmpfs(5).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import FIRST_BOOT, Stack, StackHost
from outlast._internal.deployment.services import SERVERS, services_at_boot
from outlast._internal.deployment.stack.facts import host_facts
from outlast._internal.places.as_written.production.archive import is_inside
from outlast._internal.places.as_written.production.host_gates import NOT_OBEYED

_FSTAB: Final = "/etc/fstab"
_NOT_AT_BOOT: Final = "the lab has its files at once, but a boot leaves it unmounted; remove noauto"
_OF_EVERY_TYPE: Final = (
    r"defaults|r[ow]|(no)?(auto|exec|dev|suid|user)|users|owner|_netdev|nofail|no(dir)?atime|(rela|lazy|stricta)time"
    r"|a?sync|dirsync|seclabel|r?bind|(def|fs|root)?context=\S+|comment=\S+|x-\S+"
)
_OF_DISKS: Final = r"(no)?discard|(no|usr|grp|prj)?quota"
_OF_TYPE: Final = {
    r"ext[234]": (
        rf"{_OF_DISKS}|errors=(remount-ro|panic|continue)|data=(ordered|journal|writeback)|commit=\d+"
        r"|barrier(=[01])?|nobarrier|(no)?acl|user_xattr|stripe=\d+"
    ),
    r"xfs": rf"{_OF_DISKS}|[ugp]quota|inode(32|64)|attr2|largeio|nouuid|(log(bufs|bsize)|allocsize|sunit|swidth)=\w+",
    r"btrfs": r"(no)?discard(=a?sync)?|(subvol(id)?|compress(-force)?|commit)=\S+|ssd|space_cache(=v[12])?|nodatacow",
    r"v?fat": r"([udf]mask|uid|gid|codepage)=\d+|(shortname|iocharset)=\S+|utf8|errors=remount-ro|discard",
    r"tmpfs|hugetlbfs|devpts|proc|sysfs": r"(size|nr_inodes|mode|[ug]id|pagesize|hidepid)=\S+",
    r"none|bind|auto": r"",
}
"""The options that each type of local file system accepts, besides those of every type."""
_REMOTE_TYPE: Final = re.compile(r"nfs4?|cifs|smb3|ceph|glusterfs|fuse\..*")
_LETS_BOOT_GO_ON: Final = frozenset({"nofail", "noauto", "_netdev", "x-systemd.automount"})
_ORDERS_UNIT: Final = re.compile(r"x-systemd\.(before|automount)")
_HARMLESS_OPTION: Final = re.compile(
    r"defaults|rw|auto|exec|_netdev|nofail|no(dir)?atime|(rela|lazy|stricta)time|nodev|nosuid|(no)?discard|seclabel"
    r"|errors=(remount-ro|panic)|data=(ordered|journal|writeback)|commit=\d+|barrier=1|acl|user_xattr|inode64|attr2"
    r"|log(bufs|bsize)=\w+|(allocsize|sunit|swidth|stripe)=\w+|(no|u|g|p|usr|grp|prj)?quota|(subvol|compress)=\S+|ssd"
    r"|x-systemd\.(automount|growfs|makefs|(device-timeout|mount-timeout|before|after|requires)=\S+)"
)
"""Matches the options of a disk's mount that neither limit a program nor risk a committed write."""


class _Mount(NamedTuple):
    line: int
    point: str
    type: str
    options: frozenset[str]


def note_mounts(stack: Stack, host: StackHost) -> None:
    """Record each such line of a host's own file."""
    data = [path for path in [host_facts(host)["data"]] if path]
    scripts = [
        path
        for path, file in host.files.items()
        if file.origin and file.is_read and file.is_executable and path != FIRST_BOOT
    ]
    for mount in _mounts(host):
        doubt = _limit_on_cluster(mount, data, scripts)
        holds_data = any(is_inside(path, [mount.point]) for path in data)
        if doubt := doubt or _failure_of(mount, is_needed=holds_data):
            lab = _NOT_AT_BOOT if "noauto" in mount.options else NOT_OBEYED
            stack.differ(host.origin_of(_FSTAB), doubt, lab, line=mount.line)
        elif holds_data and not _is_awaited(host, mount):
            yours = f"a boot may start PostgreSQL before {mount.point} is mounted"
            lab = f"a lab's data is there at once; add RequiresMountsFor={mount.point} to the unit"
            stack.differ(host.origin_of(_FSTAB), yours, lab, line=mount.line)


def _is_awaited(host: StackHost, mount: _Mount) -> bool:
    """Return whether a boot starts the server only after a mount. Debian's own unit requires its mounts."""
    if mount.options.isdisjoint(("nofail", "_netdev")) or any(map(_ORDERS_UNIT.match, mount.options)):
        return True
    servers = [own for own in services_at_boot(host) if own.program in SERVERS and own.has_own_unit]
    return all(_starts_after(server.unit, mount) for server in servers)


def _starts_after(unit: Unit, mount: _Mount) -> bool:
    required = " ".join(unit.all("RequiresMountsFor")).split()
    if any(is_inside(path, [mount.point]) for path in required):
        return True
    name = mount.point.strip("/").replace("-", r"\x2d").replace("/", "-")
    earlier = " ".join(unit.all("After")).split()
    # With nofail, a target does not wait for its mount.
    return f"{name}.mount" in earlier or ("remote-fs.target" in earlier and "nofail" not in mount.options)


def _mounts(host: StackHost) -> Iterator[_Mount]:
    text = code_of(host.text(_FSTAB)) if host.origin_of(_FSTAB) else ""
    for number, line in enumerate(text.split("\n"), start=1):
        match line.split():
            case [_, point, kind, *rest] if point.startswith("/") and kind != "swap":
                options = set(filter(None, "".join(rest[:1]).split(",")))
                if "x-systemd.automount" in options:
                    options.discard("noauto")
                yield _Mount(number, point, kind, frozenset(options))


def _limit_on_cluster(mount: _Mount, data: list[str], scripts: list[str]) -> str:
    """Return a clause if an option may keep PostgreSQL from its data, or a service from its scripts, or ""."""
    for option in sorted(mount.options):
        affected = scripts if option == "noexec" else data + scripts
        paths = [path for path in affected if is_inside(path, [mount.point])]
        if paths and not _HARMLESS_OPTION.fullmatch(option):
            name = option.partition("=")[0]
            return f"{_FSTAB} mounts {mount.point} with {name}, and the cluster needs {paths[0]}"
    return ""


def _failure_of(mount: _Mount, *, is_needed: bool) -> str:
    """Return a clause if a local mount may fail, or "". Without ``nofail``, the boot then ends in emergency mode."""
    is_awaited = is_needed or mount.options.isdisjoint(_LETS_BOOT_GO_ON)
    if not is_awaited or _REMOTE_TYPE.fullmatch(mount.type):
        return ""
    subject = f"a boot may fail to mount {mount.point}"
    accepted = next((own for types, own in _OF_TYPE.items() if re.fullmatch(types, mount.type)), None)
    if accepted is None:
        return f"{subject}, whose type {mount.type} is unusual"
    for option in sorted(mount.options):
        if not re.fullmatch(f"{_OF_EVERY_TYPE}|{accepted}", option):
            return f"{subject}, because {mount.type} may not accept the option {option.partition('=')[0]}"
    return ""
