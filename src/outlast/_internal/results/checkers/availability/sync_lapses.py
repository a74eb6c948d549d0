"""Finds the periods in which the death of a process on the primary's host turned synchronous replication off.

A restarted Patroni 3.0.2 empties ``synchronous_standby_names``, while its DCS goes on naming a synchronous standby.
It sets the parameter again only if it happens to choose another standby, so the end of the run may show nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from outlast._internal.base.clock import seconds_between
from outlast._internal.results.history.features import FeatureKind, FeatureRecord, FeatureState
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation


def find_sync_lapse(history: History, record: FeatureRecord) -> FeatureState | None:
    """Return the first such lapse, or None. A lapse that the record already has is not found again."""
    working = [state for state in record.before if state.kind is FeatureKind.SYNCHRONOUS and state.level]
    if not working or any(state.kind is FeatureKind.SYNCHRONOUS for state in record.lapses):
        return None
    for fault in history.faults:
        if fault.fault != "process_kill":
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
    others = [other for other in history.faults if other is not fault]
    if len(fault.targets) != 1 or any(_is_active(other, fault.started_ns) for other in others):
        return
    nodes = sorted(
        (seen for seen in history.observations if seen.source == "node"), key=lambda seen: seen.at_ns
    )
    before = {seen.node: seen for seen in nodes if seen.at_ns <= fault.started_ns}
    target = before.get(fault.targets[0])
    if target is None or target.durability != "sync" or not all(seen.role for seen in before.values()):
        return
    next_ns = min((other.started_ns for other in others if other.started_ns > fault.started_ns), default=None)
    for seen in nodes:
        if seen.at_ns <= fault.started_ns:
            continue
        has_changed = seen.node not in before or seen.role != before[seen.node].role
        if has_changed or (next_ns is not None and seen.at_ns >= next_ns):
            return
        if seen.node == target.node:
            yield seen


def _is_active(fault: FaultRecord, at_ns: int) -> bool:
    return fault.started_ns <= at_ns and (fault.healed_ns is None or at_ns < fault.healed_ns)
