"""Checks that a node rejoins the cluster after its fault is healed, and reports whether it needed help."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import seconds_beside
from outlast._internal.results.checkers.availability.fault_end_times import healed_at_real_ends
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import (
    NO_POSITION,
    FaultRecord,
    History,
    NodeObservation,
    excused_nodes,
)
from outlast._internal.results.history.op import NEVER

WIRES: Final = "net_"
"""The prefix of the names of network faults."""
HELD_S: Final = "held_s"
"""The key in the evidence details for how long an overlapping fault kept the node from rejoining.

If that time alone exceeds the limit, the check would fail on an idle machine too. The failure is then not blamed on
overload.
"""
HELP_SHOWN: Final = 4
_REJOIN_ACTIONS: Final = ("start", "rejoin", "attach", "follow_script", "lease")


@dataclass(frozen=True, slots=True)
class Rejoin:
    """Checks the time from the actual end of a fault until its targets have rejoined the cluster.

    A target has rejoined when it follows the primary again, or is the primary, and no load balancer has it
    detached. If the next fault hits a target before it has rejoined, only the rejoin after that fault is
    checked. A node that is not expected back, for example because its fault is never healed, is not checked.

    Attributes:
        limit: The limit in seconds.
        relink_s: How long the system may take to notice a dead connection after a partition and to reconnect. This
            is added to the limit if any of the checked faults is a network fault.
    """

    limit: float
    relink_s: float = 0.0

    name: ClassVar[str] = "rejoin"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the longest rejoin time in seconds. O(faults · observations).

        The verdict is ``unknown`` if no healed fault targeted a node, or if the nodes respond but do not
        report their WAL positions.
        """
        history = replace(history, faults=healed_at_real_ends(history.faults))
        shown = {seen.node for seen in history.observations if seen.source == "node"}
        shown -= excused_nodes(history.faults)
        times: dict[str, float | None] = {}
        held_s = 0.0
        wires = False
        for fault in history.faults:
            for target in fault.targets:
                if fault.healed_ns is None or target not in shown:
                    continue
                seconds = _seconds(history, fault, target)
                if seconds is None and _is_hit_again(history, fault, target):
                    continue
                held_s = max(held_s, _held_s(history, fault, target, seconds))
                known = times.get(target, 0.0)
                times[target] = None if seconds is None or known is None else max(seconds, known)
                wires = wires or fault.fault.startswith(WIRES)
        limit = self.limit + (self.relink_s if wires else 0.0)
        if not times:
            return Finding(
                self.name,
                Verdict.UNKNOWN,
                "no fault took a node out of the cluster, so none had to rejoin",
                limit=limit,
            )
        absent = sorted(node for node, seconds in times.items() if seconds is None)
        hidden = any(seen.state == NO_POSITION for seen in history.observations)
        if hidden and all(_answers_at_end(history, node) for node in absent):
            summary = "the servers do not report their WAL positions, so the time to rejoin is unknown"
            return Finding(self.name, Verdict.UNKNOWN, summary, limit=limit)
        if absent:
            evidence = tuple(_not_back(history, node) for node in absent)
            summary = f"{', '.join(absent)} did not rejoin before the run ended"
            return Finding(self.name, Verdict.FAIL, summary, limit=limit, evidence=evidence)
        longest = max(seconds for seconds in times.values() if seconds is not None)
        verdict = Verdict.PASS if longest <= limit else Verdict.FAIL
        took = seconds_beside(longest, limit)
        summary = f"{', '.join(sorted(times))} rejoined within {took} after the fault was healed"
        if limit > self.limit:
            summary += f" (the limit is {self.limit:g} s, plus {self.relink_s:g} s for nodes to reconnect)"
        if helped := operator_help(history, times):
            summary += f", after Outlast intervened as the operator: {helped}"
        evidence = ()
        if held_s > limit:
            message = f"another fault kept a node out of the cluster for {held_s:.1f} s of that time"
            evidence = (Evidence(message, (), {HELD_S: round(held_s, 6)}),)
        return Finding(self.name, verdict, summary, value=round(longest, 6), limit=limit, evidence=evidence)


def operator_help(history: History, nodes: Collection[str]) -> str:
    """Return a clause that lists the operator actions that brought these nodes back, or "" if there were none."""
    actions = [
        action
        for action in history.operator_actions
        if action.node in nodes and action.action in _REJOIN_ACTIONS
    ]
    listed = [
        f"{action.action} on {action.node} at {seconds_in(history, action.at_ns):.1f} s"
        for action in actions[:HELP_SHOWN]
    ]
    more = [f"{len(actions) - HELP_SHOWN} more"] if len(actions) > HELP_SHOWN else []
    return ", ".join(listed + more)


def _answers_at_end(history: History, node: str) -> bool:
    own = (seen for seen in history.observations if seen.source == "node" and seen.node == node)
    return bool(max(own, key=lambda seen: seen.at_ns).role)


def _not_back(history: History, node: str) -> Evidence:
    detached = _attached_again(history.observations, node, NEVER - 1) is None
    why = ": it is still detached from the load balancer" if detached else ""
    return Evidence(f"{node} did not rejoin{why}", (), {"node": node})


def back_in_service(
    observations: Sequence[NodeObservation], node: str, since_ns: int, until_ns: int = NEVER
) -> int | None:
    """Return when a node was first both following the primary and attached to its load balancer.

    The result is None if that did not happen before ``until_ns``.
    """
    follows_ns = follows_again(observations, node, since_ns, until_ns)
    return None if follows_ns is None else _attached_again(observations, node, follows_ns, until_ns)


def _attached_again(
    observations: Iterable[NodeObservation], node: str, since_ns: int, until_ns: int = NEVER
) -> int | None:
    """Return the first time from ``since_ns`` on at which no load balancer had the node detached, or None."""
    back_ns: int | None = since_ns
    changes = (seen for seen in observations if seen.source == "balancer" and seen.node == node)
    for seen in sorted(changes, key=lambda seen: seen.at_ns):
        if seen.at_ns >= until_ns or (back_ns is not None and seen.at_ns > since_ns):
            break
        back_ns = None if seen.state == "detached" else max(since_ns, seen.at_ns)
    return back_ns


def follows_again(
    observations: Iterable[NodeObservation], node: str, since_ns: int, until_ns: int = NEVER
) -> int | None:
    """Return when a node was first seen following the primary, or being the primary, after ``since_ns``.

    A standby is following if it is on the newest timeline seen so far and its WAL position keeps up with the
    primary's in two samples. In the first, it must have reached the position that the primary had at
    ``since_ns``. In the second, it must have reached the position that the primary had after the first
    sample. A reported state such as "streaming" is ignored, because a server that is up but receives nothing
    can report it too.

    The result is None if this did not happen before ``until_ns``. O(observations).
    """
    newest, goal = 0, -1  # goal is the WAL position to reach, or −1 while that is unknown.
    first: NodeObservation | None = None
    for seen in sorted(observations, key=lambda seen: seen.at_ns):
        if seen.source != "node" or seen.at_ns >= until_ns:
            continue
        if seen.timeline > newest:
            newest, goal, first = seen.timeline, -1, None
        is_current = bool(seen.role) and seen.timeline == newest
        if is_current and seen.role == "primary" and (goal < 0 or seen.at_ns <= since_ns):
            goal = seen.lsn
        if seen.node != node or seen.at_ns < since_ns:
            continue
        if not is_current:
            first = None
        elif first is None:
            if seen.role == "primary" or 0 <= goal <= seen.lsn:
                first, goal = seen, -1
        elif seen.role == "primary" or (goal <= seen.lsn if goal >= 0 else first.lsn < seen.lsn):
            return first.at_ns
    return None


def last_healing_ns(faults: Sequence[FaultRecord]) -> int | None:
    """Return when the last fault ended, or None if none ended or if a later fault was never healed."""
    faults = healed_at_real_ends(faults)
    healed_ns = max((fault.healed_ns for fault in faults if fault.healed_ns is not None), default=None)
    if healed_ns is None or any(fault.healed_ns is None and fault.started_ns > healed_ns for fault in faults):
        return None
    return healed_ns


def healthy_again_s(history: History) -> float | None:
    """Return the seconds from the end of the last fault until every node was back in service, or None if unknown.

    Nodes that were removed or are not expected back are ignored. O(nodes · observations).
    """
    healed_ns = last_healing_ns(history.faults)
    gone = history.final.removed if history.final is not None else ()
    nodes = {seen.node for seen in history.observations if seen.source == "node"} - set(gone)
    nodes -= excused_nodes(history.faults)
    if healed_ns is None or not nodes:
        return None
    back = [back_in_service(history.observations, node, healed_ns) for node in nodes]
    found = [at_ns for at_ns in back if at_ns is not None]
    return (max(found) - healed_ns) / NS_PER_S if len(found) == len(back) else None


def _seconds(history: History, fault: FaultRecord, node: str) -> float | None:
    healed = fault.healed_ns
    assert healed is not None
    until_ns = min((other.started_ns for other in _later(history, fault, node)), default=NEVER)
    back = back_in_service(history.observations, node, healed, until_ns)
    return None if back is None else (back - healed) / NS_PER_S


def _held_s(history: History, fault: FaultRecord, node: str, seconds: float | None) -> float:
    """Return the part of a node's rejoin time, in seconds, during which an overlapping fault kept the node out.

    An overlapping fault counts only if the node rejoined after that fault had ended.
    """
    healed = fault.healed_ns
    assert healed is not None
    ends = (
        other.healed_ns - healed
        for other in history.faults
        if node in other.targets and other.started_ns < healed and other.healed_ns is not None
    )
    return max(
        (end / NS_PER_S for end in ends if seconds is not None and end / NS_PER_S <= seconds), default=0.0
    )


def _is_hit_again(history: History, fault: FaultRecord, node: str) -> bool:
    return any(True for _ in _later(history, fault, node))


def _later(history: History, fault: FaultRecord, node: str) -> Iterator[FaultRecord]:
    """Yield the faults that hit the node after ``fault`` was healed."""
    assert fault.healed_ns is not None
    for other in history.faults:
        if node in other.targets and other.started_ns >= fault.healed_ns:
            yield other
