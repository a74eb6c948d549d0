"""A setting in which a lab differed from its program's default, as a run stores it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.history.documents import Documented
from outlast.history.history import JSON

DIFFERENCES: Final = "differences"
"""The key of the run note that holds the differences."""


@dataclass(frozen=True, slots=True)
class SettingDifference(Documented):
    """One setting of one program.

    Attributes:
        default: The program's own default. It is "" if the setting is unset by default, and None if Outlast
            does not know it.
        stated: Whether the cluster file, the drill or ``--set`` specified it. Otherwise, Outlast or its
            profile chose it.
        affects_failover: Whether it can change when a failover happens, what it loses or how long clients
            wait.
    """

    program: str
    setting: str
    value: str
    default: str | None
    stated: bool
    affects_failover: bool


def stored_differences(notes: Mapping[str, JSON]) -> tuple[SettingDifference, ...] | None:
    """Return the differences in a run's notes; None for a run that did not record them."""
    stored = notes.get(DIFFERENCES)
    if not isinstance(stored, list):
        return None
    return tuple(SettingDifference.from_document(entry) for entry in stored if isinstance(entry, dict))
