"""Checks that promotions happen only because of a fault or an operator, and that expected failovers do happen."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise
from typing import ClassVar

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.availability.moments import primary_since_ns
from outlast._internal.results.checkers.availability.windows import fault_windows
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import EVIDENCE_MAX, seconds_in
from outlast._internal.results.history.history import NO_POSITION, History


def _first_seen(history: History) -> dict[tuple[str, int], int]:
    """Map each (node, timeline) to the time when the node was first seen as primary on that timeline, in time order.

    If the servers do not report timelines, each promotion is assumed to start a new timeline.
    """
    first: dict[tuple[str, int], int] = {}
    roles: dict[str, str] = {}
    for seen in sorted(history.observations, key=lambda seen: seen.at_ns):
        if seen.source != "node" or not seen.role:
            continue
        if seen.role == "primary" and (seen.timeline or seen.state != NO_POSITION):
            first.setdefault((seen.node, seen.timeline), seen.at_ns)
        elif seen.role == "primary" and roles.get(seen.node) != "primary":
            first[seen.node, len(first) + 1] = seen.at_ns
        roles[seen.node] = seen.role
    return first


@dataclass(frozen=True, slots=True)
class Promotions:
    """Counts all promotions, including those during a fault. Use it for faults that must not cause a failover."""

    limit: int = 0

    name: ClassVar[str] = "promotions"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the promotions.

        The verdict is ``unknown`` if no primary was observed. O(n log n) in the observations.
        """
        first = _first_seen(history)
        if not first:
            return Finding(self.name, Verdict.UNKNOWN, "no primary was observed", limit=self.limit)
        later = [
            f"{node} at {seconds_in(history, primary_since_ns(history, node, at_ns)):.1f} s"
            for (node, _), at_ns in first.items()
        ][1:]
        said = f"promoted: {', '.join(later[:EVIDENCE_MAX])}" if later else "no node was promoted"
        said += f" and {len(later) - EVIDENCE_MAX:,} more" if len(later) > EVIDENCE_MAX else ""
        verdict = Verdict.FAIL if len(later) > self.limit else Verdict.PASS
        return Finding(self.name, verdict, said, value=len(later), limit=self.limit)


@dataclass(frozen=True, slots=True)
class UnplannedPromotions:
    """Counts the promotions that were observed while no fault or planned action was in progress.

    The first primary does not count as promoted. Each node counts at most once for each timeline.
    """

    limit: int = 0

    name: ClassVar[str] = "unplanned_promotions"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the unplanned promotions. O(n log n) in the observations, plus O(promotions · faults).

        The verdict is ``unknown`` if no primary was observed.
        """
        windows = fault_windows(history)
        first = _first_seen(history)
        if not first:
            return Finding(self.name, Verdict.UNKNOWN, "no primary was observed", limit=self.limit)
        began_ns = min(first.values())
        strange = [
            (node, timeline, at_ns)
            for (node, timeline), at_ns in first.items()
            if at_ns != began_ns and not any(start <= at_ns <= end for start, end in windows)
        ]
        said = f"{plural(len(first) - 1, 'promotion')}, {len(strange)} unplanned"
        evidence = tuple(
            Evidence(
                f"{node} became the primary on timeline {timeline} at {seconds_in(history, at_ns):.1f} s, while no "
                "fault was active",
                (),
                {"node": node, "timeline": timeline},
            )
            for node, timeline, at_ns in strange[:EVIDENCE_MAX]
        )
        return Finding(
            self.name,
            Verdict.FAIL if len(strange) > self.limit else Verdict.PASS,
            said,
            value=len(strange),
            limit=self.limit,
            anomalies={"unplanned": len(strange)} if strange else {},
            evidence=evidence,
        )


@dataclass(frozen=True, slots=True)
class LeaderChanges:
    """Checks that an expected failover happened: the primary or leader changed at least ``limit`` times.

    Attributes:
        limit: The minimum number of changes. A minimum of 0 would always be met, so 0 means that no change is
            allowed.
        model_s: The longest downtime that the system's settings allow. If the workload ended sooner than this
            after the first fault, a missing failover is ``invalid`` instead of a failure. ``model_s`` is 0 if no
            failover would happen even in a longer run.
    """

    limit: int = 1
    model_s: float = 0.0

    name: ClassVar[str] = "leader_changes"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the changes, and list who took over from whom as evidence.

        It is not a change if the same node leads two consecutive timelines. The verdict is ``unknown`` if no
        leader was observed.
        """
        led = {(timeline, node): at_ns for (node, timeline), at_ns in _first_seen(history).items()}
        at_least = self.limit > 0
        if not led:
            return Finding(
                self.name, Verdict.UNKNOWN, "no leader was observed", limit=self.limit, at_least=at_least
            )
        order = sorted(led)
        changes = [
            (before, node, primary_since_ns(history, node, led[timeline, node]))
            for (_, before), (timeline, node) in pairwise(order)
            if node != before
        ]
        holds = len(changes) >= self.limit if at_least else not changes
        verdict = Verdict.PASS if holds else Verdict.FAIL
        wanted = f"at least {self.limit}" if at_least else "none"
        said = f"{plural(len(changes), 'leader change')}, expected {wanted}"
        begun_ns = min((fault.started_ns for fault in history.faults), default=history.start_ns)
        left_s = (history.end_ns - begun_ns) / NS_PER_S
        if at_least and not holds and any(fault.effective is False for fault in history.faults):
            verdict, said = Verdict.INVALID, f"{said}; a fault did not take effect"
        elif at_least and not holds and left_s < self.model_s:
            verdict = Verdict.INVALID
            said += (
                f"; the workload ended {left_s:.1f} s after the first fault, but a failover may take "
                f"{self.model_s:g} s"
            )
        evidence = tuple(
            Evidence(
                f"{node} took over from {before} at {seconds_in(history, at_ns):.1f} s",
                (),
                {"node": node, "before": before, "at_s": round(seconds_in(history, at_ns), 3)},
            )
            for before, node, at_ns in changes[:EVIDENCE_MAX]
        )
        return Finding(
            self.name,
            verdict,
            said,
            value=len(changes),
            limit=self.limit,
            evidence=evidence,
            at_least=at_least,
            omitted=len(changes) - len(evidence),
        )
