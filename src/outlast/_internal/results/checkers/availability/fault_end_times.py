"""Finds when each fault actually ended, which may be long before Outlast healed it.

The time that a node takes to rejoin the cluster is measured from the actual end.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast._internal.results.history.history import FaultRecord


def healed_at_real_ends(faults: Sequence[FaultRecord]) -> tuple[FaultRecord, ...]:
    """Return the faults with ``healed_ns`` set to the time at which each one actually ended. O(faults²).

    If a fault ended by itself while another fault still affected one of its targets, it is treated as ending
    with that other fault, because the node could not have returned sooner.
    """
    by_start = sorted(faults, key=lambda fault: fault.started_ns)
    return tuple(replace(fault, healed_ns=_free_from_ns(fault, by_start)) for fault in faults)


def _free_from_ns(fault: FaultRecord, by_start: Sequence[FaultRecord]) -> int | None:
    end_ns = fault.ended_ns
    if end_ns is None:
        return fault.healed_ns
    for other in by_start:
        if other.started_ns <= end_ns and not set(fault.targets).isdisjoint(other.targets):
            if other.end_ns is None:
                return None
            end_ns = max(end_ns, other.end_ns)
    return end_ns
