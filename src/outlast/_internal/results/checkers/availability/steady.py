"""Checks the throughput and the success rate between faults.

The time during faults is left out, because the outage check covers it. For each fault, the time that is left out (its
"window") ends ``GRACE_S`` after the first operation that is acknowledged once the fault is healed.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import percent_beside
from outlast._internal.results.checkers.availability.windows import Window, fault_windows, outside
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    acks_of,
    durable_acks_of,
    nothing_acknowledged,
    requests_of,
)
from outlast._internal.results.history.history import History

GRACE_S: Final = 1.0
"""How long after the first acknowledged operation following a fault the measurement resumes, in seconds.

This gives the clients time to clear their backlog.
"""

QUIET_MIN_S: Final = 3.0
"""The minimum total time without a fault, in seconds, that is needed to measure throughput."""


@dataclass(frozen=True, slots=True)
class Throughput:
    """Checks a workload's acknowledged operations per second between faults against a minimum."""

    workload: str
    limit: int

    name: ClassVar[str] = "throughput"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the rate. The verdict is ``unknown`` if there was too little time between faults. O(ops · faults)."""
        if not acks_of(history, self.workload).any():
            return nothing_acknowledged(self.name, self.limit)
        windows = _windows(history, self.workload)
        quiet_s = _quiet_s(history, windows)
        if quiet_s < QUIET_MIN_S:
            return _no_time(self.name, self.limit, quiet_s)
        moments = history.ops.complete_ns[durable_acks_of(history, self.workload)]
        counted = outside(moments, windows) & (moments >= history.start_ns) & (moments <= history.end_ns)
        rate = int(counted.sum()) / quiet_s
        said = (
            f"{rate:,.1f} successful operations per second during {quiet_s:.1f} s between faults, expected at least "
            f"{self.limit:,}"
        )
        verdict = Verdict.PASS if rate >= self.limit else Verdict.FAIL
        return Finding(self.name, verdict, said, value=round(rate, 1), limit=self.limit, at_least=True)


@dataclass(frozen=True, slots=True)
class Success:
    """Checks the fraction of operations that succeeded against a minimum, ignoring those that overlap a fault."""

    workload: str
    limit: float

    name: ClassVar[str] = "success"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the success rate. Operations that were due but could not be sent count as failed. O(ops · faults)."""
        acks, ops = durable_acks_of(history, self.workload), history.ops
        if not acks_of(history, self.workload).any():
            return nothing_acknowledged(self.name, self.limit)
        windows = _windows(history, self.workload)
        mine = requests_of(history, self.workload) & outside(ops.invoke_ns, windows)
        for start, end in windows:  # Skip operations that were in flight when a fault began.
            mine &= ~((ops.invoke_ns < start) & (ops.complete_ns >= start) & (ops.invoke_ns < end))
        asked = int(mine.sum())
        if not asked:
            return _no_time(self.name, self.limit, _quiet_s(history, windows))
        share = int((mine & acks).sum()) / asked
        said = (
            f"{percent_beside(share, self.limit)} of {asked:,} operations between faults succeeded, expected at "
            f"least {self.limit * 100:.10g}%"
        )
        verdict = Verdict.PASS if share >= self.limit else Verdict.FAIL
        return Finding(self.name, verdict, said, value=round(share, 6), limit=self.limit, at_least=True)


def _no_time(name: str, limit: float, quiet_s: float) -> Finding:
    said = f"only {quiet_s:.1f} s passed between faults, which is too short to measure"
    return Finding(name, Verdict.UNKNOWN, said, limit=limit, at_least=True)


def _windows(history: History, workload: str) -> tuple[Window, ...]:
    """Return the periods to leave out: from each fault until ``GRACE_S`` after the first ack once it is healed."""
    acked = np.sort(history.ops.complete_ns[durable_acks_of(history, workload, lasting=False)])
    windows = []
    for start, end in fault_windows(history):
        place = int(np.searchsorted(acked, end))
        served_ns = int(acked[place]) if place < len(acked) else history.end_ns
        windows.append((start, max(end, served_ns) + int(GRACE_S * NS_PER_S)))
    return tuple(windows)


def _quiet_s(history: History, windows: tuple[Window, ...]) -> float:
    """Return how many seconds of the workload lie outside all windows."""
    quiet_ns, at_ns = 0, history.start_ns
    for start, end in sorted(windows):
        quiet_ns += max(0, min(start, history.end_ns) - at_ns)
        at_ns = max(at_ns, end)
    return (quiet_ns + max(0, history.end_ns - at_ns)) / NS_PER_S
