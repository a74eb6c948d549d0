"""Lets the checkers of a write load judge any workload.

Outage, availability, throughput and the like are written for operations with unique values that the final read finds.
``OnRequests`` shows them the operations of any workload in that form.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

import numpy as np

from outlast.checkers.base import Checker, Finding
from outlast.checkers.durability.writes import missing_writes
from outlast.history.access import reads, with_function, workload_member, writes
from outlast.history.history import History
from outlast.history.op import ABANDONED, ABORTED, NO_ROW, Mask, Outcome

REQUESTS: Final = "requests"
"""The workload's name to give to a checker inside ``OnRequests``."""


class Access(StrEnum):
    """Which of a workload's operations are meant."""

    ALL = "all"
    READS = "reads"
    WRITES = "writes"


@dataclass(frozen=True, slots=True)
class Requests:
    """A selection of operations.

    Args:
        functions: the operations' functions; empty for all.
        access: reads, writes or both.
        read_back: whether a write counts only if it survived. False where rows are deleted on purpose.
        need_timeline: leave out acknowledged operations that name no timeline, such as a compare-and-set that
            changed no row.
        read_function: the workload's own function for reads.
    """

    functions: tuple[str, ...] = ()
    access: Access = Access.ALL
    read_back: bool = True
    need_timeline: bool = False
    read_function: str = ""

    def select(self, history: History) -> Mask:
        """Return their mask. Transactions that the workload itself chose to roll back are left out. O(n)."""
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
        """Return the history with these operations as the workload REQUESTS, each with its index as its value."""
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
    """Runs a checker, made for the workload REQUESTS, on a selection of operations."""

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
    """Return the writes that are known not to have survived. O(n log n).

    A write with a unique value is looked for in the final read. Any other is lost when its WAL position lies beyond the
    point where the surviving timeline branched off; a loss without a change of timeline is not seen. A workload whose
    final read holds something other than its values offers ``lost_ops``.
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
    for workload in final.values:
        if own := workload_member(workload, "lost_ops"):
            lost |= own(history)
    return lost
