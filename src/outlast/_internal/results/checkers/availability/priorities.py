"""Checks that the eligible standby with the highest priority was promoted."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import ClassVar

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.history.history import History

FRESH_NS = 3 * NS_PER_S
"""The maximum age of a standby's last response when a fault begins. A standby with an older one is not a candidate.

A standby that responded after the fault began counts too.
"""


@dataclass(frozen=True, slots=True)
class Priorities:
    """Compares the priority of each promoted node with those of the standbys that were responding at the time.

    The check is not suitable if the drill names the node to promote, or if standbys lag so far behind that
    the manager may skip them.

    Attributes:
        priorities: The priority of each node. A higher number is preferred, and nodes that are not listed are
            ignored.
    """

    priorities: Mapping[str, int]

    name: ClassVar[str] = "by_priority"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the promotions that violated the priorities.

        The verdict is ``unknown`` if no promotion had more than one candidate.
        """
        wrong: list[Evidence] = []
        chosen: list[str] = []
        for node, rivals in _promotions(history):
            ranks = {name: self.priorities[name] for name in rivals if name in self.priorities}
            if node not in self.priorities or not ranks:
                continue
            chosen.append(node)
            best = max(ranks, key=lambda name: ranks[name])
            if ranks[best] > self.priorities[node]:
                summary = (
                    f"{node} (priority {self.priorities[node]}) was promoted instead of {best} (priority "
                    f"{ranks[best]})"
                )
                wrong.append(Evidence(summary, (), {"node": node, "before": best}))
        if not chosen:
            return Finding(
                self.name,
                Verdict.UNKNOWN,
                "no promotion had more than one candidate, so priorities were not tested",
            )
        if wrong:
            return Finding(
                self.name, Verdict.FAIL, wrong[0].message, value=len(wrong), limit=0, evidence=tuple(wrong)
            )
        summary = f"promoted by priority: {', '.join(f'{name} ({self.priorities[name]})' for name in chosen)}"
        return Finding(self.name, Verdict.PASS, summary, value=0, limit=0)


def _promotions(history: History) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each node that became the primary of a newer timeline, with the other standbys that were responding."""
    newest = 0
    standbys: dict[str, int] = {}
    for seen in sorted(history.observations, key=lambda seen: seen.at_ns):
        if seen.source != "node":
            continue
        if seen.role == "standby":
            standbys[seen.node] = seen.at_ns
        elif seen.role == "primary" and seen.timeline > newest:
            if newest:
                since = _last_fault(history, seen.at_ns) - FRESH_NS
                rivals = tuple(name for name, at in standbys.items() if at >= since and name != seen.node)
                yield seen.node, rivals
            newest = seen.timeline
            standbys.pop(seen.node, None)


def _last_fault(history: History, before_ns: int) -> int:
    return max((fault.started_ns for fault in history.faults if fault.started_ns <= before_ns), default=0)
