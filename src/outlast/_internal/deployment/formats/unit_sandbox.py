"""Reads what a unit's sandbox hides from its service. Sources: systemd.exec(5) and systemd.resource-control(5)."""

from __future__ import annotations

import posixpath
from enum import IntEnum
from fnmatch import fnmatchcase
from typing import Final

from outlast._internal.deployment.formats.units import Unit, split

OWN_DIRECTORIES: Final = {
    "RuntimeDirectory": "/run",
    "StateDirectory": "/var/lib",
    "CacheDirectory": "/var/cache",
    "LogsDirectory": "/var/log",
}
"""The directives with which systemd creates a directory for a service, each with the parent of those directories."""
WATCHDOG: Final = "/dev/watchdog"
_HOMES: Final = ("/home", "/root", "/run/user")
_WATCHDOG_NAMES: Final = (WATCHDOG, f"{WATCHDOG}0", "char-misc", "char-watchdog")


class PathAccess(IntEnum):
    """What a service may do with a path. Of two rules for one path, the higher one holds."""

    WRITABLE = 0
    READ_ONLY = 1
    PRIVATE = 2
    EMPTY = 3
    HIDDEN = 4


_LISTS: Final = {
    "ReadWrite": PathAccess.WRITABLE,
    "ReadOnly": PathAccess.READ_ONLY,
    "Inaccessible": PathAccess.HIDDEN,
}


def path_rules(unit: Unit) -> dict[str, PathAccess]:
    """Return a service's access to some paths, or {} if nothing limits it. The rule for the longest path holds."""
    stated = [*_system_rules(unit), *_home_rules(unit)]
    for prefix, access in _LISTS.items():
        stated += [(path, access) for path in listed_paths(unit, prefix)]
    if unit.is_on("PrivateTmp") or unit.get("PrivateTmp") == "disconnected":
        stated += [("/tmp", PathAccess.PRIVATE), ("/var/tmp", PathAccess.PRIVATE)]
    if hides_watchdog(unit):
        stated.append((WATCHDOG, PathAccess.HIDDEN))
    if not any(access for _, access in stated):
        return {}
    stated += [(path, PathAccess.WRITABLE) for path in own_directories(unit)]
    return dict(sorted(stated))


def listed_paths(unit: Unit, prefix: str) -> list[str]:
    """Return the paths of a directive such as ``ReadWritePaths``, given as ``ReadWrite``."""
    lines = unit.all(f"{prefix}Paths", f"{prefix}Directories")
    paths = (word.lstrip("-+") for line in lines for word in split(line))
    return [posixpath.normpath(path) for path in paths if path.startswith("/")]


def own_directories(unit: Unit) -> list[str]:
    return [
        posixpath.join(parent, name)
        for key, parent in OWN_DIRECTORIES.items()
        for name in " ".join(unit.all(key)).split()
    ]


def _system_rules(unit: Unit) -> list[tuple[str, PathAccess]]:
    level = unit.get("ProtectSystem")
    if level == "strict":
        spared = [(path, PathAccess.WRITABLE) for path in ("/dev", "/proc", "/sys", *_HOMES)]
        return [("/", PathAccess.READ_ONLY), *spared]
    if level == "full":
        return [("/usr", PathAccess.READ_ONLY), ("/etc", PathAccess.READ_ONLY)]
    return [("/usr", PathAccess.READ_ONLY)] if unit.is_on("ProtectSystem") else []


def _home_rules(unit: Unit) -> list[tuple[str, PathAccess]]:
    levels = {"read-only": PathAccess.READ_ONLY, "tmpfs": PathAccess.EMPTY}
    access = PathAccess.HIDDEN if unit.is_on("ProtectHome") else levels.get(unit.get("ProtectHome"))
    return [(path, access) for path in _HOMES] if access else []


def hides_watchdog(unit: Unit) -> bool:
    """Return whether the directives about devices keep a service from writing to the watchdog."""
    is_private = unit.is_on("PrivateDevices")
    if is_private and WATCHDOG not in " ".join(unit.all("BindPaths")):
        return True
    allowed = unit.all("DeviceAllow")
    is_limited = is_private or bool(allowed) or unit.get("DevicePolicy") in ("closed", "strict")
    return is_limited and not any(map(_allows_watchdog, allowed))


def _allows_watchdog(line: str) -> bool:
    device, _, rights = line.partition(" ")
    return "w" in (rights or "rwm") and any(fnmatchcase(name, device) for name in _WATCHDOG_NAMES)
