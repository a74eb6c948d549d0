"""Finds the periods in which a killed process or a user's command turned synchronous replication off.

A restarted Patroni 3.0.2 empties ``synchronous_standby_names``, while its DCS goes on naming a synchronous standby.
It sets the parameter again only if it happens to choose another standby, so the end of the run may show nothing.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from typing import Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.history.features import FeatureKind, FeatureRecord, FeatureState
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation

_KILLS: Final = ("process_kill", "oom_kill", "crash_loop")
_COMMAND: Final = "command"
_WHY_UNPROTECTED: Final = {
    "async": "synchronous_standby_names was empty",
    "local": "synchronous_commit was local",
    "off": "synchronous_commit was off",
}
_COMMAND_ADVICE: Final = (
    "Change the commands so that they leave synchronous replication on. While it is off, a failover can lose "
    "committed writes."
)
_REACTION_NS: Final = 30 * NS_PER_S
"""For how long after a server's restart a manager may still react to it, by ceasing to wait for a standby."""


def find_sync_lapse(history: History, record: FeatureRecord) -> FeatureState | None:
    """Return the first such lapse, or None. A lapse that the record already has is not found again."""
    working = _working_before(record)
    if not working or any(state.kind is FeatureKind.SYNCHRONOUS for state in record.lapses):
        return None
    observations = _of_nodes(history)
    for fault, gap in (
        *_gaps_after_kills(history, observations),
        *_gaps_after_commands(history, observations),
    ):
        if len(gap) > 1:
            return _lapse(working, fault, gap)
    return None


def describe_explained_gap(history: History, record: FeatureRecord) -> str:
    """Return a clause on the longest gap in a run of commands that has no lapse, or "" if there was none."""
    if not _working_before(record) or all(fault.fault != _COMMAND for fault in history.faults):
        return ""
    longest_s = max(map(_length_s, _unprotected_periods(_of_nodes(history))), default=0.0)
    if not longest_s:
        return ""
    return (
        f"commits waited for no standby for {longest_s:.1f} s, which is not counted, because a server's stop or "
        "another fault can explain it"
    )


def _working_before(record: FeatureRecord) -> FeatureState | None:
    working = (state for state in record.before if state.kind is FeatureKind.SYNCHRONOUS and state.level)
    return next(working, None)


def _of_nodes(history: History) -> list[NodeObservation]:
    return sorted((seen for seen in history.observations if seen.source == "node"), key=attrgetter("at_ns"))


def _length_s(gap: Sequence[NodeObservation]) -> float:
    return seconds_between(gap[0].at_ns, gap[-1].at_ns)


def _lapse(working: FeatureState, fault: FaultRecord, gap: Sequence[NodeObservation]) -> FeatureState:
    hosts = ", ".join(fault.targets)
    when, advice = f"after {fault.fault} on {hosts}", working.advice
    if fault.fault == _COMMAND:
        when = f"once {fault.params.get('title') or 'the command'} on {hosts} had begun"
        advice = _COMMAND_ADVICE
    why = _WHY_UNPROTECTED[gap[0].durability]
    detail = f"for {_length_s(gap):.1f} s {when}: {why}, although no synchronous standby had failed"
    return replace(working, level=0, detail=detail, advice=advice)


def _gaps_after_kills(
    history: History, observations: Sequence[NodeObservation]
) -> Iterator[tuple[FaultRecord, list[NodeObservation]]]:
    """For each kill, yield it with the observations in which its target waited for no standby."""
    for fault in history.faults:
        if fault.fault in _KILLS:
            undisturbed = _while_undisturbed(history, observations, fault)
            yield fault, [seen for seen in undisturbed if seen.durability == "async"]


def _gaps_after_commands(
    history: History, observations: Sequence[NodeObservation]
) -> Iterator[tuple[FaultRecord, list[NodeObservation]]]:
    """Yield each period without a synchronous standby that only a command explains, with that command.

    A command on any host can do anything. One that restarts a standby may first tell the primary not to wait for it.
    So a server that stops at any time in the period, or shortly before it, excuses the whole period. An
    asynchronous standby does not, since no commit waited for it.
    """
    commands = [fault for fault in history.faults if fault.fault == _COMMAND]
    if not commands:
        return
    others = [fault for fault in history.faults if fault.fault != _COMMAND]
    for period in _unprotected_periods(observations):
        start_ns = period[0].at_ns
        since_ns = start_ns - _REACTION_NS
        earlier = [command for command in commands if command.started_ns <= start_ns]
        not_over = [other for other in others if other.healed_ns is None or other.healed_ns > since_ns]
        alone_until_ns = min((other.started_ns for other in not_over), default=math.inf)
        gap = [seen for seen in period if seen.at_ns < alone_until_ns]
        may_stop = _asynchronous_standbys(history, since_ns, start_ns)
        if earlier and gap and _kept_their_roles(observations, since_ns, gap[-1].at_ns, may_stop):
            yield max(earlier, key=attrgetter("started_ns")), gap


def _unprotected_periods(observations: Sequence[NodeObservation]) -> Iterator[list[NodeObservation]]:
    """Yield each unbroken series of a primary's observations in which its commits waited for no standby."""
    for node in sorted({seen.node for seen in observations}):
        of_node = [seen for seen in observations if seen.node == node]
        for durability, period in groupby(of_node, attrgetter("durability")):
            if durability in _WHY_UNPROTECTED:
                yield list(period)


def _asynchronous_standbys(history: History, since_ns: int, until_ns: int) -> set[str]:
    """Return the standbys for which, by the primary's reports, no commit waited at any time in a period."""
    reports = [
        seen
        for seen in history.observations
        if seen.source == "replication" and since_ns <= seen.at_ns < until_ns
    ]
    return {seen.node for seen in reports} - {seen.node for seen in reports if seen.durability != "async"}


def _kept_their_roles(
    observations: Sequence[NodeObservation], since_ns: int, until_ns: int, may_stop: Collection[str]
) -> bool:
    """Return whether every node had one role throughout a period, and responded unless it is in `may_stop`."""
    roles: dict[str, str] = {}
    for seen in observations:
        if not since_ns <= seen.at_ns <= until_ns or (not seen.role and seen.node in may_stop):
            continue
        if not seen.role or roles.setdefault(seen.node, seen.role) != seen.role:
            return False
    return True


def _while_undisturbed(
    history: History, observations: Sequence[NodeObservation], fault: FaultRecord
) -> Iterator[NodeObservation]:
    """Yield the observations of a fault's only target, if it was a synchronous primary when the fault began.

    They end with the next fault, or as soon as any node changes its role or stops responding.
    """
    if len(fault.targets) != 1:
        return
    (target,) = fault.targets
    before = {seen.node: seen for seen in observations if seen.at_ns <= fault.started_ns}
    if not _is_protected(before, target):
        return
    until_ns = _alone_until_ns(history, fault)
    for seen in observations:
        if seen.at_ns <= fault.started_ns:
            continue
        has_changed = seen.node not in before or seen.role != before[seen.node].role
        if has_changed or seen.at_ns >= until_ns:
            return
        if seen.node == target:
            yield seen


def _is_protected(nodes: Mapping[str, NodeObservation], primary: str) -> bool:
    """Return whether all nodes responded, and the primary's commits waited for a standby."""
    if primary not in nodes or nodes[primary].durability != "sync":
        return False
    return all(seen.role for seen in nodes.values())


def _alone_until_ns(history: History, fault: FaultRecord) -> float:
    """Return when the first other fault began that was not over before this one, or infinity."""
    until_ns = math.inf
    for other in history.faults:
        was_over = other.healed_ns is not None and other.healed_ns <= fault.started_ns
        if other is not fault and not was_over:
            until_ns = min(until_ns, other.started_ns)
    return until_ns
