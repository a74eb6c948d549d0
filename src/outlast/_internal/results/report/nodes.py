"""Turns a run's observations into time series: each node's role and timeline, the leader, and replication lag."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import zip_longest
from typing import Final

import numpy as np

from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History, NodeObservation
from outlast._internal.results.history.op import F64

KNOWN_S: Final = 1.2
"""How long a sample of a node's WAL position or lag is considered current, in seconds."""

UNSEEN_S: Final = 3.0
"""The seconds without a new sample after which a node is shown as ``unseen``, until its next sample."""


@dataclass(frozen=True, slots=True)
class Stretch:
    """A period in which a node's state did not change.

    Attributes:
        role: ``primary``, ``standby``, ``silent`` if the node reported no role, or ``unseen`` if it was not
            probed.
    """

    start_s: float
    end_s: float
    role: str
    timeline: int
    durability: str = ""


def node_names(history: History) -> tuple[str, ...]:
    """Return the sorted names of the nodes that were probed or that answered operations."""
    seen = {look.node for look in history.observations if look.source == "node"}
    return tuple(sorted(seen | set(history.ops.node_names)))


def stretches(history: History, node: str, end_s: float) -> tuple[Stretch, ...]:
    """Return a node's states until ``end_s``, as the node itself reported them. O(observations)."""
    mine = list(_samples_of(history, node))
    story: list[Stretch] = []
    for look, following in zip_longest(mine, mine[1:]):
        at_s = seconds_in(history, look.at_ns)
        until_s = end_s if following is None else seconds_in(history, following.at_ns)
        role = look.role or "silent"
        seen_until_s = min(until_s, at_s + UNSEEN_S)
        _extend(story, Stretch(at_s, seen_until_s, role, look.timeline, look.durability))
        if seen_until_s < until_s:
            _extend(story, Stretch(seen_until_s, until_s, "unseen", 0))
    return tuple(story)


def _samples_of(history: History, node: str) -> Iterator[NodeObservation]:
    """Yield a node's samples, with stale timelines corrected.

    A standby that is not streaming reports the timeline in its control file, which lags. An older timeline is
    real only if the newest primary is on it, as after a rewind.
    """
    led: dict[str, int] = {}
    timeline = 0
    for look in history.observations:
        if look.source != "node":
            continue
        led[look.node] = look.timeline if look.role == "primary" else 0
        if look.node != node:
            continue
        if look.role == "standby" and look.timeline < timeline and look.timeline != max(led.values()):
            yield replace(look, timeline=timeline)
        else:
            timeline = look.timeline or timeline
            yield look


def lock_stretches(history: History, end_s: float) -> tuple[tuple[float, float, str], ...]:
    """Return (start_s, end_s, holder) for each period in which the holder of the DCS's leader lock did not change.

    The holder is "" while the lock was free, and "?" while the DCS was unreachable.
    """
    return _held(history, "dcs", end_s)


def store_leaders(history: History, end_s: float) -> tuple[tuple[float, float, str], ...]:
    """Return the periods of the DCS's own leader, in the same form as ``lock_stretches``."""
    return _held(history, "consensus", end_s)


def _held(history: History, source: str, end_s: float) -> tuple[tuple[float, float, str], ...]:
    mine = [look for look in history.observations if look.source == source]
    holders: list[tuple[float, float, str]] = []
    for look, following in zip_longest(mine, mine[1:]):
        at_s = seconds_in(history, look.at_ns)
        until_s = end_s if following is None else seconds_in(history, following.at_ns)
        holder = look.node if look.role else ("?" if look.state == "unreachable" else "")
        if holders and holders[-1][2] == holder:
            holders[-1] = (holders[-1][0], until_s, holder)
        elif until_s > at_s:
            holders.append((at_s, until_s, holder))
    return tuple(holders)


def _extend(stretches: list[Stretch], stretch: Stretch) -> None:
    """Append a period, or extend the last one if the state is the same."""
    last = stretches[-1] if stretches else None
    same = last is not None and (last.role, last.timeline, last.durability) == (
        stretch.role,
        stretch.timeline,
        stretch.durability,
    )
    if last is not None and same:
        stretches[-1] = Stretch(last.start_s, stretch.end_s, last.role, last.timeline, last.durability)
    else:
        stretches.append(stretch)


def lags(history: History) -> dict[str, tuple[F64, F64]]:
    """Return each standby's replication lag as two arrays: times in seconds, and lag in bytes.

    The lag is normally the value that the primary reports. The primary does not list a standby that is cut
    off, so that standby's lag is computed from its own WAL position and the primary's position, interpolated
    to the same time. Each sample of a standby is compared with all of the primary's reports on that standby,
    so the cost is quadratic in the number of samples.
    """
    observations = history.observations
    said = [look for look in observations if look.source == "replication" and look.lag_bytes is not None]
    leading = _leading(look for look in observations if look.source == "node" and look.role == "primary")
    heads = [(seconds_in(history, look.at_ns), look.lsn, look.timeline) for look in leading]
    by_node = {}
    standbys = {look.node for look in observations if look.role == "standby" and look.source == "node"}
    for name in sorted(standbys | {look.node for look in said}):
        points = [
            (seconds_in(history, look.at_ns), float(look.lag_bytes or 0))
            for look in said
            if look.node == name
        ]
        known = np.array([at_s for at_s, _ in points])
        for look in observations:
            if look.source != "node" or look.node != name or look.role != "standby":
                continue
            at_s = seconds_in(history, look.at_ns)
            if len(known) and np.abs(known - at_s).min() < KNOWN_S:
                continue
            head = _head_at(heads, at_s)
            if head is not None:
                points.append((at_s, max(0.0, head - look.lsn)))
        if points:
            points.sort()
            by_node[name] = (np.array([x for x, _ in points]), np.array([y for _, y in points]))
    return by_node


def _head_at(heads: list[tuple[float, int, int]], at_s: float) -> float | None:
    """Return the primary's WAL position at ``at_s``, or None if it is unknown.

    The position is interpolated between two samples on the same timeline, or else taken from a recent sample.
    """
    after = bisect_right(heads, (at_s, 0, 0))
    if after == 0:
        return None
    left_s, left, timeline = heads[after - 1]
    if after < len(heads) and heads[after][2] == timeline and heads[after][0] - left_s <= UNSEEN_S:
        right_s, right, _ = heads[after]
        return left + (right - left) * (at_s - left_s) / (right_s - left_s)
    return float(left) if at_s - left_s < KNOWN_S else None


def _leading(primaries: Iterable[NodeObservation]) -> list[NodeObservation]:
    """Sort observations of primaries by time, and drop any that was made after a newer timeline had been seen."""
    newest, leaders = 0, []
    for look in sorted(primaries, key=lambda each: each.at_ns):
        if look.timeline >= newest:
            newest = look.timeline
            leaders.append(look)
    return leaders
