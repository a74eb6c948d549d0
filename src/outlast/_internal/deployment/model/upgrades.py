"""What a host's automatic package upgrades may interrupt.

Sources: apt.conf(5); Ubuntu Server's manual, "Automatic updates"; needrestart's ex/needrestart.conf.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.releases import is_older

_APT_FILE: Final = re.compile(r"/etc/apt/apt\.conf\.d/([\w-]+|[\w.-]+\.conf)")
_NEEDRESTART_FILE: Final = re.compile(r"/etc/needrestart/(needrestart|conf\.d/[^/]+)\.conf")
_RELEASE_FILE: Final = re.compile("/etc/os-release")
_PATTERN: Final = re.compile(r"\bqr(?:\(((?:[^()]|\([^()]*\))*)\)|/([^/]*)/|\{([^}]*)\})(?!\}?\s*=>?\s*1)")
"""Matches a Perl ``qr`` regex with which needrestart's configuration excludes services from restarts.

A regex that is mapped to the value 1 requests a restart instead, so it is not matched.
"""


@dataclass(frozen=True, slots=True)
class AutomaticUpgrades:
    """The files of unattended-upgrades and needrestart on one host."""

    host: StackHost

    @property
    def schedule(self) -> FileSetting:
        """The setting that enables unattended upgrades. Its value is None if they are disabled."""
        period = self._apt("APT::Periodic::Unattended-Upgrade")
        if period.text == "0" or self._apt("APT::Periodic::Enable").text == "0":
            return FileSetting("apt", "")
        return period

    def restarts(self, unit: str) -> bool:
        """Return whether needrestart automatically restarts a unit after one of the unit's libraries is replaced."""
        lines = list(self._lines(_NEEDRESTART_FILE))
        if not lines or not self._is_unasked():
            return False
        for line in lines:
            for excluded in _PATTERN.findall(line.text):
                with suppress(re.error):
                    if re.search("".join(excluded), f"{unit}.service"):
                        return False
        return True

    def _is_unasked(self) -> bool:
        """Return whether needrestart restarts services without asking.

        That is the default since Ubuntu 24.04, where the APT hook runs needrestart in its Ubuntu mode (``-m u``).
        """
        if mode := self._last(_NEEDRESTART_FILE, r"^\s*\$nrconf\{restart\}\s*=\s*['\"](\w)"):
            return mode.text == "a"
        ubuntu = self._last(_RELEASE_FILE, r'^ID="?(ubuntu)')
        release = self._last(_RELEASE_FILE, r'^VERSION_ID="?([\d.]+)').text
        is_recent_ubuntu = bool(ubuntu) and not is_older(release, "24.04")
        return is_recent_ubuntu or bool(self._last(_APT_FILE, r"apt-pinvoke (-m u)\b"))

    def _apt(self, name: str) -> FileSetting:
        return self._last(_APT_FILE, rf'(?i)^\s*{name}\s+"([^"]*)"')

    def _last(self, files: re.Pattern[str], pattern: str) -> FileSetting:
        last = FileSetting("apt", "")
        for line in self._lines(files):
            if stated := re.search(pattern, line.text):
                last = FileSetting("apt", line.file, line.line, value=stated[1])
        return last

    def _lines(self, files: re.Pattern[str]) -> Iterator[FileSetting]:
        """Yield the lines that are not comments, in the order of reading: a main file precedes its conf.d."""
        paths = sorted(filter(files.fullmatch, self.host.files), key=lambda path: (path.count("/"), path))
        for source in map(self.host.source, paths):
            for number, line in enumerate(source.text.split("\n"), start=1):
                if not line.lstrip().startswith(("#", "//")):
                    yield FileSetting("apt", source.file, number, value=line)
