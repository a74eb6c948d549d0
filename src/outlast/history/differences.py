"""The settings in which a lab differed from its programs' defaults, as a run stores them."""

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
    """A setting whose value in the lab differed from the default of its program, such as PostgreSQL or Patroni.

    Attributes:
        default: The program's own default. It is "" if the setting is unset by default, and None if Outlast
            does not know it.
        stated: Whether the cluster file, the drill or ``--set`` set the value explicitly. Otherwise, Outlast or
            its profile chose the value.
        affects_failover: Whether the setting can change when a failover happens, what the failover loses or how
            long clients wait.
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
