"""Compares the settings that a lab writes into a program's configuration with the program's own defaults.

Systems and services supply the lab's settings and the defaults through their ``rendered_settings`` method.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.secrets import HIDDEN, redacted_value
from outlast._internal.results.history.differences import SettingDifference

_SECTION_LINE: Final = re.compile(r"^(\S+) = '?(.*?)'?$", re.MULTILINE)
_SWITCHES: Final = {
    **dict.fromkeys(("on", "true", "yes", "y"), 1.0),
    **dict.fromkeys(("off", "false", "no", "n"), 0.0),
}
_MILLISECONDS: Final = {
    "us": 0.001,
    "ms": 1,
    "s": 1000,
    "m": 60_000,
    "min": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
}
_UNITS: Final = {"": 1, **_MILLISECONDS, "kb": 2**10, "mb": 2**20, "gb": 2**30, "mib": 2**20, "gib": 2**30}


@dataclass(frozen=True, slots=True)
class DefaultsTable:
    """A program's default settings.

    Attributes:
        defaults: The default of each setting, or "" if it is unset by default. A numbered setting, such as
            backend_weight0, is listed without its number.
        failover: The settings that affect a failover, the most important first.
        wiring: A regular expression for the names of settings that every installation must set, such as
            addresses, paths and logins. They are not reported as differences.
        rank: The program's position in the report; lower ranks are listed first.
    """

    program: str
    defaults: Mapping[str, str]
    failover: tuple[str, ...] = ()
    wiring: str = ""
    rank: int = 0


@dataclass(frozen=True, slots=True)
class RenderedSettings:
    """The settings with which a lab runs a program.

    Attributes:
        table: The program's defaults.
        values: The lab's value of each setting, by name.
        stated: The names of the settings that the user configured explicitly.
    """

    table: DefaultsTable
    values: Mapping[str, str]
    stated: Collection[str] = ()

    def differences(self) -> list[SettingDifference]:
        """Return the settings that differ from their defaults, with those that affect a failover first.

        Addresses, paths, logins and other settings that every installation must set (``table.wiring``) are omitted.
        """
        table, found = self.table, []
        ranks = {name: rank for rank, name in enumerate(table.failover)}
        for name in sorted(self.values, key=lambda name: ranks.get(self._key(name), len(ranks))):
            value, default = self.values[name], table.defaults.get(self._key(name))
            if re.fullmatch(table.wiring, name) or (default is not None and same_value(value, default)):
                continue
            shown = redacted_value(value, name)
            if shown == HIDDEN or name.endswith("conninfo"):
                shown = "(hidden)"
            affects_failover = self._key(name) in ranks
            found.append(
                SettingDifference(table.program, name, shown, default, name in self.stated, affects_failover)
            )
        return found

    def _key(self, name: str) -> str:
        return name if name in self.table.defaults else name.rstrip("0123456789")


def same_value(one: str, other: str) -> bool:
    """Return whether two setting values are equivalent, such as ``on`` and ``true``, or ``2s`` and ``2000`` (ms)."""
    return normalized_value(one) == normalized_value(other)


def assignments(text: str) -> dict[str, str]:
    """Return the settings of a file that Outlast rendered as lines of ``name = value``."""
    return dict(_SECTION_LINE.findall(text))


def normalized_value(value: str) -> float | str:
    text = value.strip().lower()
    amount = re.fullmatch(r"(-?[0-9]+(?:\.[0-9]+)?) ?([a-z]*)", text)
    if amount and amount[2] in _UNITS:
        return float(amount[1]) * _UNITS[amount[2]]
    return _SWITCHES.get(text, text)
