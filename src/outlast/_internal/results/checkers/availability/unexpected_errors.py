"""Checks for operations that were refused, got no reply or were not sent while no fault was active."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.windows import fault_windows, outside
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    nothing_acknowledged,
    seconds_in,
)
from outlast._internal.results.checkers.values import any_of
from outlast._internal.results.history.access import without_probes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import UNSENT, Outcome

CLIENT_GRACE_S: Final = 1.0
"""The seconds after a fault's healing during which client errors are still attributed to the fault.

A client that was refused during the fault backs off before it retries, so its error can appear after the healing.
"""

WARM_UP_S: Final = 1.0
"""The length of the workload's warm-up, during which it is not an error if every client is too busy to send.

The workload counts as started once one client of each worker gets an acknowledgement, but the others may still
be logging in. An error from the database counts even during this time.
"""


@dataclass(frozen=True, slots=True)
class ErrorsOutside:
    """Counts the unacknowledged operations that overlap no fault.

    Operations that were due before the workload started, while the clients were still connecting, do not
    count. An operation that was in flight when a fault began is attributed to that fault. A fault's window
    ends ``CLIENT_GRACE_S`` after it is healed.

    Attributes:
        name: ``read_errors`` or ``write_errors``.
        functions: The function names of the operations to check.
    """

    name: str
    functions: tuple[str, ...]
    limit: int = 0

    def check(self, history: History, deadline: int) -> Finding:
        """Count the errors. The verdict is ``invalid`` if no operation was acknowledged. O(ops · faults)."""
        ops = history.ops
        mine = without_probes(ops, any_of(ops, self.functions))
        ok = mine & ops.outcome_is(Outcome.OK)
        if not ok.any():
            return nothing_acknowledged(self.name, self.limit)
        bad = mine & ~ops.outcome_is(Outcome.OK) & (ops.invoke_ns >= history.start_ns)
        is_warming_up = ops.invoke_ns < history.start_ns + int(WARM_UP_S * NS_PER_S)
        bad &= ~(is_warming_up & ops.error_is(UNSENT))
        grace_ns = int(CLIENT_GRACE_S * NS_PER_S)
        windows = tuple((start, end + grace_ns) for start, end in fault_windows(history))
        begun = outside(ops.invoke_ns, windows)
        # Skip operations that were in flight when a fault began. A long operation may even outlast the window.
        for start, end in windows:
            begun &= ~((ops.invoke_ns < start) & (ops.complete_ns >= start) & (ops.invoke_ns < end))
        alone = np.flatnonzero(bad & begun)
        excused = int(bad.sum()) - len(alone)
        said = f"{len(alone):,} of {int(mine.sum()):,} operations failed while no fault was active"
        said += f"; {excused:,} more failed during faults" if excused else ""
        times_s = [seconds_in(history, at_ns) for at_ns in ops.invoke_ns[alone].tolist()]
        last_s = seconds_in(history, min(int(ops.complete_ns[alone].max(initial=0)), history.end_ns))
        # Outlast later checks whether the machine was overloaded during this period, which could explain the errors.
        span = {"first_s": min(times_s, default=0.0), "last_s": last_s}
        evidence = tuple(
            Evidence(f"{at_s:.3f} s: {ops.error_text(index) or 'never completed'}", (index,), details=span)
            for index, at_s in zip(alone[:EVIDENCE_MAX].tolist(), times_s, strict=False)
        )
        return Finding(
            self.name,
            Verdict.FAIL if len(alone) > self.limit else Verdict.PASS,
            said,
            value=len(alone),
            limit=self.limit,
            anomalies={"errors": len(alone)} if len(alone) else {},
            evidence=evidence,
        )
