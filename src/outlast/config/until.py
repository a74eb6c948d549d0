"""When a drill may end its load at recovery (``until: recovered``), and when it must run for its duration."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from outlast.checkers.definition import LIMITS
from outlast.config.document import Document
from outlast.config.drill import DrillSpec
from outlast.config.formats.base import Path
from outlast.config.overrides import Override, parse_override


@dataclass(frozen=True, slots=True)
class UntilConflict:
    """A key that does not go with ``until: recovered``."""

    path: Path
    reason: str
    hint: str


def until_conflict(drill: DrillSpec) -> UntilConflict | None:
    """Return the first key that keeps a drill with ``until: recovered`` from ending early; None if there is none."""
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
    """Return a drill's document, set to run for its duration if the overrides outrank its ``until: recovered``.

    A file's ``until`` suits the file's own experiment. Another duration, timeline or workload, or a limit on the whole
    run, gets the full duration, unless the overrides state ``until`` as well.

    Args:
        document: The drill with the overrides applied.
        written: The drill as its file has it.
        overrides: The ``key=value`` texts that were applied.
    """
    parsed = [parse_override(text) for text in overrides]
    if written.data.get("until") != "recovered" or any(one.path[0] == "until" for one in parsed):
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
    """Return the names under a key that holds a mapping or a single name."""
    value = document.data.get(key)
    return set(value) if isinstance(value, dict) else {str(value)}
