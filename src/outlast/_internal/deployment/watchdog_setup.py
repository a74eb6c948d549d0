"""Recognises the lines with which a host's files create the watchdog device, and open it to Patroni."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final

from outlast._internal.deployment.commands import code_of, invocations
from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.services import services_at_boot
from outlast._internal.deployment.stack.used_files import with_called_scripts

LOADS_SOFTDOG: Final = re.compile(r"\bmodprobe +(?!-r\b|--remove\b)(-\S+ +)*softdog\b")
MODULE_LISTS: Final = ("/etc/modules", "/etc/modules-load.d/*.conf")
CHANGES_RIGHTS: Final = re.compile(r"\b(chown|chmod|chgrp|setfacl)\b.*/dev/watchdog")
_DEVICE: Final = re.compile(r"/dev/watchdog\*?")
_UDEV_FILE: Final = re.compile(r".*/udev/rules\.d/[^/]+\.rules")
_UDEV_KEY: Final = re.compile(r'(\w+)(?:\{[^}]*\})? *([=!:+]?)= *"([^"]*)"')
_UDEV_RULE: Final = re.compile(rf"\s*(?:{_UDEV_KEY.pattern}[,\s]*)+")
"""Matches a line that udev can parse. A comment may not follow a rule."""
_ONLY_COMPARED: Final = {"ACTION", "KERNEL", "SUBSYSTEM"}
_TMPFILES_RULE: Final = re.compile(r"(?m)^[zZ][ \t]+/dev/watchdog\*?[ \t]+(\S+)[ \t]+(\S+)[ \t]+(\S+)")
_ADDS_WRITE: Final = re.compile(r"([ugoa]+)[+=][rx]*w")
_ACL_ENTRY: Final = re.compile(r"([ug])\w*:([\w-]+):r?w")
_CLASSES: Final = "ugo"


@dataclass(slots=True)
class _DeviceRights:
    """Who may write to the device. It starts as the kernel creates it.

    Attributes:
        writers: Of ``u``, ``g`` and ``o``, the classes whose mode allows that.
        listed: The entries of its access control list that allow it, such as ``u:postgres``.
    """

    owner: str = "root"
    group: str = "root"
    writers: frozenset[str] = frozenset("u")
    listed: frozenset[str] = frozenset()

    def admits(self, user: str, groups: set[str]) -> bool:
        if self.owner == user:
            return "u" in self.writers
        if not self.listed.isdisjoint([f"u:{user}", *(f"g:{group}" for group in groups)]):
            return True
        return ("g" if self.group in groups else "o") in self.writers

    def set_mode(self, mode: str) -> None:
        if re.fullmatch(r"[0-7]{3,4}", mode):
            digits = zip(_CLASSES, mode[-3:], strict=True)
            self.writers = frozenset(name for name, digit in digits if digit in "2367")
        for classes in _ADDS_WRITE.findall(mode):
            self.writers |= set(classes.replace("a", _CLASSES))

    def run(self, code: str) -> None:
        """Apply the commands in some shell code that change the device's rights."""
        for line in filter(CHANGES_RIGHTS.search, code.split("\n")):
            for call in invocations(line.strip().lstrip("-+!")):
                words = [word for word in call.arguments if not word.startswith("-")]
                if any(map(_DEVICE.fullmatch, words[1:])):
                    self._change(posixpath.basename(call.program), words[0])

    def _change(self, program: str, value: str) -> None:
        match program:
            case "chown":
                owner, _, group = value.replace(".", ":").partition(":")
                self.owner, self.group = owner or self.owner, group or self.group
            case "chgrp":
                self.group = value
            case "chmod":
                self.set_mode(value)
            case "setfacl":
                self.listed |= {f"{kind}:{name}" for kind, name in _ACL_ENTRY.findall(value)}


def opens_watchdog_at_boot(host: StackHost, user: str) -> bool:
    """Return whether a host's files let a user write to the device after every boot. It must have all its units."""
    units = [service.unit for service in services_at_boot(host)]
    rights = _DeviceRights()
    for path in sorted(filter(_UDEV_FILE.fullmatch, host.files), key=posixpath.basename):
        for rule in host.text(path).replace("\\\n", " ").split("\n"):
            _apply_udev_rule(rights, rule)
    for path in host.matching("*/tmpfiles.d/*.conf"):
        for mode, owner, group in _TMPFILES_RULE.findall(host.text(path)):
            rights.set_mode(mode)
            rights.run(f"chown {owner.strip('-')}:{group.strip('-')} /dev/watchdog")
    for commands in _boot_commands(host, units):
        rights.run(with_called_scripts(host, commands))
    return rights.admits(user, _groups_of(host, user, units))


def _apply_udev_rule(rights: _DeviceRights, rule: str) -> None:
    """Apply a rule if it is certain to match the device, whose subsystem is ``misc``. Source: udev(7)."""
    if "watchdog" not in rule or not _UDEV_RULE.fullmatch(rule):
        return
    assigned = {}
    for key, operator, value in _UDEV_KEY.findall(rule):
        if operator not in ("=", "!"):
            assigned[key] = value
        elif not _matches_device(key, value, is_negated=operator == "!"):
            return
    if not _ONLY_COMPARED.isdisjoint(assigned):  # udev drops such a rule
        return
    rights.owner = assigned.get("OWNER", rights.owner)
    if "GROUP" in assigned:
        rights.group = assigned["GROUP"]
        rights.set_mode("660")  # udev's default for a device with a group
    rights.set_mode(assigned.get("MODE", ""))
    rights.run(assigned.get("RUN", "").replace("%k", "watchdog").replace("$kernel", "watchdog"))


def _matches_device(key: str, pattern: str, *, is_negated: bool) -> bool:
    actual = {"ACTION": "add", "KERNEL": "watchdog", "SUBSYSTEM": "misc"}.get(key)
    return actual is not None and any(fnmatchcase(actual, part) for part in pattern.split("|")) != is_negated


def _boot_commands(host: StackHost, units: Iterable[Unit]) -> Iterator[str]:
    yield code_of(host.text("/etc/rc.local") + host.text("/etc/rc.d/rc.local"))
    for path in host.matching("/etc/cron*"):
        yield "\n".join(re.findall(r"(?m)^@reboot[ \t]+root[ \t]+(.*)", host.text(path)))
    for unit in units:
        yield "\n".join(unit.all("ExecStartPre", "ExecStart"))


def _groups_of(host: StackHost, user: str, units: Iterable[Unit]) -> set[str]:
    groups = {user}
    for name, members in re.findall(r"(?m)^([^:\s]+):[^:]*:\d+:(\S+)", host.text("/etc/group")):
        if user in members.split(","):
            groups.add(name)
    for unit in units:
        if unit.get("User") == user:
            groups.update(" ".join(unit.all("Group", "SupplementaryGroups")).split())
    return groups
