"""Summarises, for a terminal, the settings in which a lab differed from the programs' defaults."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Final

from outlast._internal.base.wording import plural
from outlast._internal.results.history.differences import SettingDifference

SHOWN_MAX: Final = 3
"""The maximum number of settings to show for each program."""
_VALUE_MAX: Final = 24


def difference_lines(differences: Sequence[SettingDifference]) -> list[str]:
    """Return lines that count the non-default settings, and name some failover settings that the user did not set."""
    if not differences:
        return []
    stated = sum(found.stated for found in differences)
    lines = [
        f"  {plural(len(differences), 'setting differs', 'settings differ')} from the programs' defaults; "
        f"the cluster's file or preset, the drill and --set account for {stated or 'none'} of them. "
        "--json and --html list them all."
    ]
    unstated = (found for found in differences if found.affects_failover and not found.stated)
    for program, group in groupby(unstated, key=lambda found: found.program):
        settings = [_brief(found) for found in group]
        more = f" and {len(settings) - SHOWN_MAX} more" if len(settings) > SHOWN_MAX else ""
        lines.append(f"  {program}: {', '.join(settings[:SHOWN_MAX])}{more}")
    return lines


def _brief(found: SettingDifference) -> str:
    value = found.value if len(found.value) <= _VALUE_MAX else f"{found.value[: _VALUE_MAX - 1]}…"
    return f"{found.setting} {value} (default {found.default or 'none'})"
