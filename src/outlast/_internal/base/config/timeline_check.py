"""Rejects ``heal`` and ``until`` settings of a drill that would have no effect.

Opening a stored run skips the check, so old runs with such a setting stay readable.
"""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.drill import DrillSpec, TimelineEntry
from outlast._internal.base.config.until import until_conflict

_ROUNDING_S = 1e-6


def check_timeline(drill: DrillSpec, document: Document) -> None:
    """Raise ConfigError for a ``heal`` or ``until`` that cannot take effect.

    Args:
        document: The document that the drill was loaded from, which provides the locations of its keys.
    """
    if conflict := until_conflict(drill):
        raise document.error(conflict.reason, conflict.path, hint=conflict.hint)
    ends_where = document.place(("duration",)).file
    for index, entry in enumerate(drill.timeline):
        path = ("timeline", index, "heal")
        if entry.action is not None and entry.heal != "end":
            raise document.error(
                f"heal cannot be set for the action {entry.action}, because it applies only to faults",
                path,
                hint="remove the heal key",
            )
        if not _heals_late(entry, drill):
            continue
        # A heal after the end of the drill is an error, with one exception: the heal is in the drill file, and
        # `duration` was overridden from elsewhere. The user then wants to cut the run short.
        if ends_where == document.place(()).file or document.place(path).file != document.place(()).file:
            raise document.error(
                f"the fault would be healed at {entry.at_s + float(entry.heal):g} s, after the drill ends at "
                f"{drill.duration_s:g} s",
                path,
                hint="use a longer duration, or heal: end",
            )


def with_late_heals_at_end(drill: DrillSpec) -> DrillSpec:
    """Return the drill with ``heal: end`` for each fault that would be healed after the drill ends.

    The command line may shorten a drill so that a heal falls after the end. ``check_timeline`` would reject that heal
    in a saved copy of the drill.
    """
    timeline = (
        replace(entry, heal="end") if _heals_late(entry, drill) else entry for entry in drill.timeline
    )
    return replace(drill, timeline=tuple(timeline))


def _heals_late(entry: TimelineEntry, drill: DrillSpec) -> bool:
    return not isinstance(entry.heal, str) and entry.at_s + entry.heal > drill.duration_s + _ROUNDING_S
