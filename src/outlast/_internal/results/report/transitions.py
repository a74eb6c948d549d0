"""Lists the times in a run at which a node's observed role or state changed."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History

TRANSITIONS_MAX: Final = 500


def transitions(history: History) -> tuple[dict[str, JSON], ...]:
    """Return the first observation of each node, and every later one in which its role or state changed. O(n log n).

    Observations from different sources, such as the node itself and the DCS, are tracked separately.

    Each entry has the key ``at_s`` and these fields of ``NodeObservation``: ``node``, ``source``, ``role``
    and ``state``. Only the first ``TRANSITIONS_MAX`` entries are returned.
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
