"""Estimates when a fault ended and when a node became the primary, as precisely as the run's records allow."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.access import writes
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.op import Outcome

_SLOW_HEALING_NS: Final = 500_000_000


def held_until_ns(fault: FaultRecord) -> int | None:
    """Return when a fault ended by itself or was healed, or None if it never ended.

    If the healing took more than 0.5 s, return when the healing began. A slow healing also starts, rewinds or
    reattaches a server. That work counts as recovery, not as part of the fault.
    """
    if fault.ended_ns is None and fault.healed_ns is not None and fault.healing_ns is not None:
        is_slow = fault.healed_ns - fault.healing_ns > _SLOW_HEALING_NS
        return fault.healing_ns if is_slow else fault.end_ns
    return fault.end_ns


def primary_since_ns(history: History, node: str, sampled_ns: int) -> int:
    """Return the earliest time at which a node is known to have been the primary.

    ``sampled_ns`` is the time of the first sample that showed the node as the primary. A write that the node
    committed on the new timeline since the previous sample proves an earlier time.
    """
    ops = history.ops
    own = [seen for seen in history.observations if (seen.source, seen.node) == ("node", node)]
    timeline = next((seen.timeline for seen in own if seen.at_ns == sampled_ns), 0)
    if not timeline or node not in ops.node_names:
        return sampled_ns
    previous_ns = max((seen.at_ns for seen in own if seen.at_ns < sampled_ns), default=sampled_ns)
    proofs = writes(ops) & ops.outcome_is(Outcome.OK) & (ops.complete_ns > previous_ns)
    proofs &= (ops.node == ops.node_names.index(node)) & (ops.timeline == timeline)
    return int(ops.complete_ns[proofs].min(initial=sampled_ns))
