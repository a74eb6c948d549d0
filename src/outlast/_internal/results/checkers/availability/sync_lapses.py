"""Finds the periods in which the death of a process on the primary's host turned synchronous replication off.

A restarted Patroni 3.0.2 empties ``synchronous_standby_names``, while its DCS goes on naming a synchronous standby.
It sets the parameter again only if it happens to choose another standby, so the end of the run may show nothing.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import replace
from operator import attrgetter
from typing import Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.results.history.features import FeatureKind, FeatureRecord, FeatureState
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation

_KILLS: Final = ("process_kill", "oom_kill", "crash_loop")


def find_sync_lapse(history: History, record: FeatureRecord) -> FeatureState | None:
    """Return the first such lapse, or None. A lapse that the record already has is not found again."""
    working = [state for state in record.before if state.kind is FeatureKind.SYNCHRONOUS and state.level]
    if not working or any(state.kind is FeatureKind.SYNCHRONOUS for state in record.lapses):
        return None
    for fault in history.faults:
        if fault.fault not in _KILLS:
            continue
        unprotected = [seen for seen in _while_undisturbed(history, fault) if seen.durability == "async"]
        if len(unprotected) > 1:
            first, last = unprotected[0], unprotected[-1]
            detail = (
                f"for {seconds_between(first.at_ns, last.at_ns):.1f} s after {fault.fault} on {first.node}: "
                "synchronous_standby_names was empty, although no standby had failed"
            )
            return replace(working[0], level=0, detail=detail)
    return None


def _while_undisturbed(history: History, fault: FaultRecord) -> Iterator[NodeObservation]:
    """Yield the observations of a fault's only target, if it was a synchronous primary when the fault began.

    They end with the next fault, or as soon as any node changes its role or stops responding.
    """
    if len(fault.targets) != 1:
        return
    (target,) = fault.targets
    observations = [seen for seen in history.observations if seen.source == "node"]
    observations.sort(key=attrgetter("at_ns"))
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
