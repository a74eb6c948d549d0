"""The moments of a run at which a node was seen in another role or state than before."""

from __future__ import annotations

from typing import Final

from outlast.checkers.durability.writes import seconds_in
from outlast.history.history import JSON, History

TRANSITIONS_MAX: Final = 500


def transitions(history: History) -> tuple[dict[str, JSON], ...]:
    """Return the first observation of each node by each source, and each that differs from the one before.

    The keys are at_s and those of a NodeObservation: node, source, role, state. The first TRANSITIONS_MAX. O(n log n).
    """
    last: dict[tuple[str, str], tuple[str, str]] = {}
    changes: list[dict[str, JSON]] = []
    for seen in sorted(history.observations, key=lambda seen: seen.at_ns):
        if last.get((seen.node, seen.source)) != (seen.role, seen.state):
            last[seen.node, seen.source] = (seen.role, seen.state)
            at_s = round(seconds_in(history, seen.at_ns), 3)
            changes.append(
                {
                    "at_s": at_s,
                    "node": seen.node,
                    "source": seen.source,
                    "role": seen.role,
                    "state": seen.state,
                }
            )
    return tuple(changes[:TRANSITIONS_MAX])
