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
from outlast._internal.results.history.op import UNSENT, Mask, Outcome

CLIENT_GRACE_S: Final = 1.0
"""The seconds after a fault's healing during which client errors are still attributed to the fault.

A client that was refused during the fault backs off before it retries, so its error can appear after the healing.
"""

WARM_UP_S: Final = 1.0
"""The length of the workload's warm-up, during which it is not an error if every client is too busy to send.

The workload counts as started once one client of each worker gets an acknowledgement, but the others may still
be logging in. An error from the database counts even during this time.
"""

PAUSE_S: Final = 1.0
"""The longest pause of the database that is latency, and not an error.

The workload drops an operation that finds every client busy, so one slow sync drops some although none was refused.
"""
PAUSES_APART_S: Final = 10.0
"""Pauses that are closer together add up, so that a database that cannot keep up does not pass."""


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
        dropped = _dropped_in_brief_pauses(history, mine, bad & begun & ops.error_is(UNSENT))
        alone = np.flatnonzero(bad & begun & ~dropped)
        excused = int((bad & ~begun).sum())
        said = f"{len(alone):,} of {int(mine.sum()):,} operations failed while no fault was active"
        said += f"; {excused:,} more failed during faults" if excused else ""
        if dropped.any():
            said += f"; {int(dropped.sum()):,} were not sent during pauses of less than {PAUSE_S:g} s"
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


def _dropped_in_brief_pauses(history: History, selected: Mask, unsent: Mask) -> Mask:
    """Return the mask of the unsent operations that were due during a brief, isolated pause. O(n log n).

    Args:
        selected: All operations that the check covers.
        unsent: Those that were not sent while no fault was active.
    """
    ops = history.ops
    dropped = np.zeros(len(ops), dtype=np.bool_)
    indices = np.flatnonzero(unsent)
    if not len(indices):
        return dropped
    pause_ns = int(PAUSE_S * NS_PER_S)
    due_per_pause = int(selected.sum()) * pause_ns / max(history.end_ns - history.start_ns, pause_ns)
    acks_ns = np.sort(ops.complete_ns[selected & ops.outcome_is(Outcome.OK)])
    # The silence at index i is the one that acknowledgement i ended. The last one lasts until the workload's end.
    silences_ns = np.diff(acks_ns, prepend=history.start_ns, append=history.end_ns)
    is_apart = np.diff(ops.invoke_ns[indices]) > PAUSES_APART_S * NS_PER_S
    for group in np.split(indices, np.flatnonzero(is_apart) + 1):
        silence_ns = silences_ns[np.searchsorted(acks_ns, ops.invoke_ns[group])].max()
        dropped[group] = len(group) < due_per_pause and silence_ns < pause_ns
    return dropped
