"""Decides whether a drill can stop its workload at recovery (``until: recovered``) or must run its full duration."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.overrides import Override, parse_override
from outlast._internal.results.checkers.definition import LIMITS


@dataclass(frozen=True, slots=True)
class UntilConflict:
    """A key that conflicts with ``until: recovered``."""

    path: Path
    reason: str
    hint: str


def until_conflict(drill: DrillSpec) -> UntilConflict | None:
    """Return the first setting that prevents an ``until: recovered`` drill from ending early, or None."""
    if drill.until != "recovered":
        return None
    remove = "remove until: recovered"
    if not drill.timeline:
        return UntilConflict(("until",), "the timeline is empty, so there is nothing to recover from", remove)
    if not drill.workload:
        return UntilConflict(("until",), "recovery cannot be detected without a workload", remove)
    for index, entry in enumerate(drill.timeline):
        if entry.every_s is not None:
            reason = "this entry repeats for the full duration, which conflicts with until: recovered"
            return UntilConflict(("timeline", index, "every"), reason, f"list each occurrence, or {remove}")
        if entry.fault is not None and entry.heal in ("end", "never"):
            reason = (
                f"with heal: {entry.heal} the fault outlasts the workload, so the drill cannot stop early with "
                "until: recovered"
            )
            hint = f"set heal to after_failover or a duration, or {remove}"
            return UntilConflict(("timeline", index, "heal"), reason, hint)
    for limit, value in drill.checks.items():
        if value is not False and _is_on_whole_run(limit):
            reason = "this limit is measured over the full duration, which conflicts with until: recovered"
            return UntilConflict(("checks", limit), reason, f"remove this limit, or {remove}")
    return None


def with_overrides_first(document: Document, written: Document, overrides: Sequence[str]) -> Document:
    """Replace ``until: recovered`` with ``until: duration`` if the overrides call for the full duration.

    A drill file's ``until: recovered`` was chosen for the drill as it is written, and may not suit a modified
    drill. The drill therefore runs for its full duration if an override changes the duration, the timeline or the
    set of workloads. The same applies if an override changes the checks and any check is measured over the entire
    run. An override of ``until`` itself always takes precedence.

    Args:
        document: The drill with the overrides applied.
        written: The drill as it is in its file.
        overrides: The ``key=value`` strings that were applied.
    """
    parsed = [parse_override(text) for text in overrides]
    if written.data.get("until") != "recovered" or any(override.path[0] == "until" for override in parsed):
        return document
    for override in parsed:
        if _needs_full_duration(override, document, written):
            return document.with_value(("until",), "duration", override.place)
    return document


def _needs_full_duration(override: Override, document: Document, written: Document) -> bool:
    key = override.path[0]
    if key == "checks":
        return any(map(_is_on_whole_run, _names(document, key)))
    if key == "workload":
        return _names(document, key) != _names(written, key)
    return key in ("duration", "timeline")


def _is_on_whole_run(limit: str) -> bool:
    return limit in LIMITS and LIMITS[limit].whole_run


def _names(document: Document, key: str) -> set[str]:
    """Return the keys of the mapping at ``key``. A value that is not a mapping is treated as a single name."""
    value = document.data.get(key)
    return set(value) if isinstance(value, dict) else {str(value)}
