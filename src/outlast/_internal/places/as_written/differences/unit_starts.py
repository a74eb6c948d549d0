"""Finds the services that a lab starts at boot although systemd might not. Source: systemd.unit(5)."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.units import (
    BY_HAND,
    Unit,
    is_masked,
    listed_units,
    load_unit,
    mount_unit,
    real_name,
)
from outlast._internal.deployment.hosts import COLLECTED_PRESET, SHARED, Stack, StackHost
from outlast._internal.deployment.services import services_at_boot
from outlast._internal.deployment.timers import BOOT_TARGET

_PACKAGED_VARIABLES: Final = re.compile(
    r"/etc/(default|sysconfig)/(etcd|haproxy|keepalived|pgbouncer|pgpool[\w-]*|repmgrd|vip-manager|consul)"
    r"|/etc/(environment|etcd/etcd\.conf|consul\.d/consul\.env)"
)
_USUAL_TARGET: Final = re.compile(
    r"(basic|sysinit|multi-user|default|graphical|swap|sockets|timers|paths|cryptsetup|rpcbind|nfs-client"
    r"|network(-online|-pre)?|(local|remote)-fs(-pre)?|nss-(user-)?lookup|time-(sync|set))\.target"
)
"""Matches the targets that come with systemd. It dropped syslog.target, which only ``After`` may still name."""
_OF_EVERY_HOST: Final = re.compile(r"systemd-.*|networking|NetworkManager.*|dbus|sshd?|r?syslog|crond?")


def note_unit_starts(stack: Stack, host: StackHost) -> None:
    """Record each such service. A collected host has shown which of its services start."""
    if COLLECTED_PRESET in host.files:
        return
    units = [service.unit for service in services_at_boot(host)]
    for unit in units:
        file = host.origin_of(unit.paths[0]) or host.name
        if _is_never_wanted(host, unit, units):
            yours = f"{unit.name}.service lacks WantedBy=multi-user.target, without which no boot starts it"
            stack.differ(file, yours, "the lab starts it at each boot")
        if _is_ordered_after_itself(unit, units):
            yours = f"After and Before order {unit.name}.service in a cycle"
            stack.differ(file, yours, "the lab starts all its units, but systemd leaves one out at boot")
        for name in _absent_requirements(host, unit):
            yours = f"{unit.name}.service requires {name}, which your files lack"
            stack.differ(file, yours, "the lab starts it, but systemctl does only if that unit exists")
        for path in _absent_environment_files(host, unit) if stack.is_by_host else ():
            yours = f"{unit.name}.service needs the EnvironmentFile {path}, which your files lack"
            stack.differ(file, yours, "the lab starts it, but systemd does only if that file exists")


def _is_never_wanted(host: StackHost, unit: Unit, units: list[Unit]) -> bool:
    """Return whether enabling one of the user's units would link it to nothing that a boot starts."""
    wanting = " ".join(unit.all("WantedBy", "RequiredBy")).split()
    if not host.origin_of(unit.paths[0]) or unit.name in listed_units(host.text(BY_HAND)):
        return False
    if host.matching(f"/etc/systemd/system/*.wants/{unit.name}.service") or any(
        map(BOOT_TARGET.fullmatch, wanting)
    ):
        return False
    for other in units:
        if unit.names.intersection(other.related("Wants", "Requires")) or f"{other.name}.service" in wanting:
            return False
    return not any(host.origin_of(path) for target in wanting for path in host.matching(f"*/{target}"))


def _absent_requirements(host: StackHost, unit: Unit) -> Iterator[str]:
    for stated in unit.related("Requires"):
        name = real_name(stated, host.files, host.text)
        is_known = _OF_EVERY_HOST.fullmatch(name) or is_masked(name, host.files, host.text)
        if not is_known and load_unit(name, host.files, host.text, host.name) is None:
            yield f"{stated}.service"
    for name in " ".join(unit.all("Requires", "BindsTo", "Requisite")).split():
        is_defined = _USUAL_TARGET.fullmatch(name) or host.matching(f"*/systemd/system/{name}")
        if name.endswith(".target") and not is_defined:
            yield name
    yield from (name for name in unknown_requirements(host, unit) if name.endswith(".mount"))


def unknown_requirements(host: StackHost, unit: Unit) -> Iterator[str]:
    """Yield the required units other than services and targets for which a host has no file and no mount point."""
    points = [*re.findall(r"(?m)^[^#\s]+[ \t]+(/\S+)", host.text("/etc/fstab")), *host.text(SHARED).split()]
    mounts = set(map(mount_unit, points))
    for name in " ".join(unit.all("Requires", "BindsTo")).split():
        is_defined = name in mounts or host.matching(f"*/systemd/system/{name}")
        if not is_defined and not name.endswith((".service", ".target")):
            yield name


def _absent_environment_files(host: StackHost, unit: Unit) -> Iterator[str]:
    """Yield the files without which one of the user's units cannot start, unless a package brings them."""
    for line in unit.directives.get("EnvironmentFile", ()):
        path = line.value
        is_required = path.startswith("/") and "*" not in path and bool(host.origin_of(line.path))
        if is_required and not host.origin_of(path) and not _PACKAGED_VARIABLES.fullmatch(path):
            yield path


def _is_ordered_after_itself(unit: Unit, units: list[Unit]) -> bool:
    earlier = [other for other in units if unit.starts_after(other)]
    for reached in earlier:  # the list grows during the loop
        earlier += [other for other in units if reached.starts_after(other) and other not in earlier]
    # multi-user.target waits for each unit that it wants, except those that state that they follow it.
    is_awaited = not _follows_boot_target(unit) and unit.get("DefaultDependencies") != "no"
    return unit in earlier or (is_awaited and any(map(_follows_boot_target, earlier)))


def _follows_boot_target(unit: Unit) -> bool:
    return "multi-user.target" in " ".join(unit.all("After")).split()
