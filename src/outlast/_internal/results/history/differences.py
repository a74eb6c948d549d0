"""A run's record of the lab's settings that differed from the defaults of PostgreSQL, Patroni and other programs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented

DIFFERENCES: Final = "differences"
"""The key under which a run's ``notes`` (its free-form metadata) store the list of non-default settings."""


@dataclass(frozen=True, slots=True)
class SettingDifference(Documented):
    """A setting whose value in the lab differed from the default of its program, such as PostgreSQL or Patroni.

    Attributes:
        default: The program's own default. It is "" if the setting is unset by default, and None if Outlast
            does not know it.
        stated: Whether the cluster file, the drill or ``--set`` set the value explicitly. Otherwise, Outlast
            chose the value, by itself or through the cluster's ``profile`` setting.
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
    """Return the non-default settings that a run's notes record, or None if the run did not record them."""
    stored = notes.get(DIFFERENCES)
    if not isinstance(stored, list):
        return None
    return tuple(SettingDifference.from_document(entry) for entry in stored if isinstance(entry, dict))
