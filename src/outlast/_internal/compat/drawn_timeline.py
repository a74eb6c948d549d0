"""The layout that earlier releases gave a finding's timeline: a lane for each node, and a marker for each event."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.results.history.assessment import TimelineEvent

_MARKER_PERCENT: Final = 8
"""The width of a marker on a phone screen, in percent of the lane's width.

Markers that are closer together than this are put in separate rows.
"""


@dataclass(frozen=True, slots=True)
class TimelineMarker:
    """An event's marker in a lane. ``left`` is its position in percent, and ``row`` separates overlapping markers."""

    number: int
    left: float
    row: int


@dataclass(frozen=True, slots=True)
class DrawnTimeline:
    """The layout of a timeline.

    Attributes:
        events: The events in time order.
        lanes: The markers of each node.
        ticks: The ticks of the time axis, as (position in percent, seconds) pairs.
    """

    events: list[TimelineEvent]
    lanes: dict[str, list[TimelineMarker]]
    ticks: list[tuple[float, int]]


def draw_timeline(events: Sequence[TimelineEvent]) -> DrawnTimeline | None:
    """Return the layout of a timeline, or None if it has no events."""
    if not events:
        return None
    ordered = sorted(events, key=lambda event: event.at_s)
    first_s, last_s = ordered[0].at_s, ordered[-1].at_s
    step_s = next((step for step in (1, 2, 5, 10, 20, 30, 60, 120, 300) if last_s - first_s <= 4 * step), 0)
    step_s = step_s or 600 * (1 + int(last_s - first_s) // 2400)
    start_s = int(first_s // step_s) * step_s
    end_s = max(-int(-last_s // step_s) * step_s, start_s + step_s)

    def percent(at_s: float) -> float:
        return round(100 * (at_s - start_s) / (end_s - start_s), 2)

    lanes: dict[str, list[TimelineMarker]] = {}
    for number, event in enumerate(ordered, 1):
        left = percent(event.at_s)
        for node in (event.node or "cluster").split(", "):
            lane = lanes.setdefault(node, [])
            taken = {marker.row for marker in lane if left - marker.left < _MARKER_PERCENT}
            lane.append(TimelineMarker(number, left, min(set(range(len(taken) + 1)) - taken)))
    ticks = [(percent(at_s), at_s) for at_s in range(start_s, end_s + 1, step_s)]
    return DrawnTimeline(ordered, dict(sorted(lanes.items())), ticks)
