"""The time windows in which a fault can affect the cluster. Problems outside them are not attributed to a fault."""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, Mask

SETTLE_MAX_S: Final = 30.0
"""The longest time by which a fault's window is extended after healing, while the standbys catch up."""

Window = tuple[int, int]


def fault_windows(history: History) -> tuple[Window, ...]:
    """Return each fault's (start, end) in nanoseconds. An unhealed fault ends with the workload. O(faults)."""
    return tuple(
        (fault.started_ns, history.end_ns if fault.healed_ns is None else fault.healed_ns)
        for fault in history.faults
    )


def recovery_windows(history: History, lag_max_s: float) -> tuple[Window, ...]:
    """Return the fault windows, each extended until the standbys are streaming within ``lag_max_s`` again.

    A window ends at most ``SETTLE_MAX_S`` after its fault is healed. O(faults · observations).
    """
    return tuple((start, _settled(history, end, lag_max_s)) for start, end in fault_windows(history))


def _settled(history: History, healed_ns: int, lag_max_s: float) -> int:
    latest_ns = healed_ns + int(SETTLE_MAX_S * NS_PER_S)
    # A standby that is absent for the whole period has no lag to excuse, so the window does not wait for it.
    awaited = {
        seen.node
        for seen in history.observations
        if seen.source == "replication" and healed_ns <= seen.at_ns <= latest_ns
    }
    primaries: set[str] = set()
    for seen in history.observations:
        if seen.at_ns > latest_ns:
            break
        if seen.source == "node" and seen.role == "primary":
            primaries.add(seen.node)
        elif seen.source == "node":
            primaries.discard(seen.node)
        if seen.source != "replication" or seen.at_ns < healed_ns:
            continue
        if seen.state == "streaming" and (seen.replay_lag_s or 0.0) <= lag_max_s:
            awaited.discard(seen.node)
        else:
            awaited.add(seen.node)
        # The primary has no lag. Of two primaries, however, one has yet to rejoin.
        if not awaited or (len(primaries) == 1 and awaited == primaries):
            return seen.at_ns
    return min(latest_ns, max(history.end_ns, healed_ns))


def outside(moments: I64, windows: tuple[Window, ...]) -> Mask:
    """Return the mask of the times, in nanoseconds, that lie outside all windows. O(moments · windows)."""
    mask = np.ones(len(moments), dtype=np.bool_)
    for start, end in windows:
        mask &= (moments < start) | (moments > end)
    return mask
