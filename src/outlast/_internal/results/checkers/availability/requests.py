"""An adapter that lets the downtime, availability and throughput checkers work with any workload.

Those checkers expect each operation to write a unique value. They count it as successful if that value is present
when the data is read back at the end of the run. ``OnRequests`` presents the operations of any workload to them in
that form.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

import numpy as np

from outlast._internal.results.checkers.base import Checker, Finding
from outlast._internal.results.checkers.durability.writes import missing_writes
from outlast._internal.results.history.access import reads, with_function, writes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import ABANDONED, ABORTED, NO_ROW, Mask, Outcome

REQUESTS: Final = "requests"
"""The workload name to pass to a checker that is wrapped in ``OnRequests``."""


class Access(StrEnum):
    """Selects a workload's reads, its writes, or both."""

    ALL = "all"
    READS = "reads"
    WRITES = "writes"


@dataclass(frozen=True, slots=True)
class Requests:
    """A selection of operations.

    Attributes:
        functions: The function names to select. An empty tuple selects all.
        access: Whether to select reads, writes or both.
        read_back: Whether an acknowledged write counts as failed if it is known to have been lost later. Use False
            if the workload deletes rows on purpose.
        need_timeline: Whether to exclude acknowledged operations that recorded no PostgreSQL timeline because they
            wrote nothing, such as a compare-and-set that changed no row.
        read_function: The function name of the workload's reads.
    """

    functions: tuple[str, ...] = ()
    access: Access = Access.ALL
    read_back: bool = True
    need_timeline: bool = False
    read_function: str = ""

    def select(self, history: History) -> Mask:
        """Return the mask of the selected operations, except those rolled back on purpose or abandoned. O(n)."""
        ops = history.ops
        mask = np.zeros(len(ops), dtype=np.bool_)
        if self.access is not Access.WRITES:
            mask |= reads(ops, self.read_function)
        if self.access is not Access.READS:
            mask |= writes(ops, self.read_function)
        if self.functions:
            mask &= with_function(ops, *self.functions)
        if self.need_timeline:
            mask &= (ops.timeline > 0) | ~ops.outcome_is(Outcome.OK)
        return mask & ~ops.error_is(NO_ROW, ABORTED, ABANDONED)

    def view(self, history: History) -> History:
        """Return a copy of the history in which the selected operations look like writes of the workload ``REQUESTS``.

        Each operation's value becomes its index. The data that was read back at the end of the run is replaced by
        the indices of the operations that count as successful.
        """
        ops, selected = history.ops, self.select(history)
        kept = selected & ops.outcome_is(Outcome.OK)
        if self.read_back:
            kept &= ~known_lost(history)
        numbered = replace(
            ops,
            f=np.where(selected, 0, 1).astype(np.int16),
            f_names=(REQUESTS, "other"),
            value=np.arange(len(ops), dtype=np.int64),
        )
        final = history.final and replace(history.final, values={REQUESTS: np.flatnonzero(kept)})
        return replace(history, ops=numbered, final=final)


@dataclass(frozen=True, slots=True)
class OnRequests:
    """Runs a checker that was created for the workload ``REQUESTS`` on a selection of operations."""

    checker: Checker
    requests: Requests

    @property
    def name(self) -> str:
        """The inner checker's name."""
        return self.checker.name

    def check(self, history: History, deadline: int) -> Finding:
        """Return the inner checker's finding."""
        return self.checker.check(self.requests.view(history), deadline)


def known_lost(history: History) -> Mask:
    """Return the mask of the writes that are known to be lost. O(n log n).

    A write with a unique value is lost if it is missing from the data that was read back at the end of the run.

    Any other write is lost if its WAL position is at or beyond the point where the surviving timeline branched off.
    For such a write, a loss without a change of timeline is not detected.

    If a workload reads back something other than the values that it wrote, its ``lost_ops`` method finds the lost
    writes.
    """
    ops, final = history.ops, history.final
    lost = np.zeros(len(ops), dtype=np.bool_)
    if final is None:
        return lost
    by_position = writes(ops) & (ops.timeline > 0)
    for workload, missing in missing_writes(history):
        lost |= missing
        by_position &= ~ops.f_is(workload)
    for timeline, branched_at in final.timeline_starts:
        lost |= by_position & (ops.timeline < timeline) & (ops.lsn >= branched_at)
    return lost
