"""Decides whether a register is linearizable if each value is written only once. This case needs no search.

A value's operations are its write and its reads, and they are consecutive in any linearization. Value A must
come before value B if some operation of A completes before some operation of B begins. The register is
linearizable unless two values must each come before the other. In terms of Gibbons and Korach's zones, that
happens if two forward zones overlap or a backward zone lies inside a forward zone.

A successful compare-and-set links two values: the one that it writes directly follows the one that it
expects. Each resulting chain is checked internally, and is then treated as a single value. The cost is O(n
log n).

Source: Gibbons and Korach, "Testing shared memories" (SIAM J. Comput. 1997). The chains are Outlast's
addition.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.results.checkers.linearizable.intervals import (
    Decision,
    Intervals,
    Violation,
    chains,
    intervals,
    twice,
    unheard_of,
)
from outlast._internal.results.checkers.linearizable.models import Model
from outlast._internal.results.checkers.linearizable.sweep import sweep
from outlast._internal.results.history.op import I64, Mask, Ops

SWEPT_OPS = 200
"""The number of operations that a register needs before the fast heuristic ``sweep`` is tried on it.

With fewer operations, the full search is faster than preparing the sweep.
"""

_ROUNDS = 64
"""The maximum length of a chain of unacknowledged compare-and-sets that is traced back from an observed value."""


def zones(model: Model, ops: Ops) -> Decision:
    """Decide linearizability for each register whose writes all have distinct values that differ from the initial one.

    For a register with repeated values, the heuristic ``sweep`` may still find a linearization. It is tried only if the
    register has many operations and no compare-and-set.

    A write with an unknown outcome is ignored if no operation saw its value, because nothing depends on that write.
    """
    all_ops = intervals(model, ops)
    all_ops = all_ops.only(~ops.f_is("read")[all_ops.op] | (all_ops.acked & (all_ops.value >= 0)))
    reads, cas = ops.f_is("read")[all_ops.op], ops.f_is("cas")[all_ops.op]
    initial = all_ops.values.code(model.initial)
    decided, violation = judge_zones(all_ops, reads, initial)
    tests = {"the zone test for unique writes"} if violation or decided.any() else set()
    starts = np.searchsorted(all_ops.key, np.arange(len(decided) + 1))
    if not violation:
        for key in np.flatnonzero(~decided & (np.diff(starts) >= SWEPT_OPS)).tolist():
            own = slice(starts[key], starts[key + 1])
            if not cas[own].any() and sweep(all_ops.only(own), ~reads[own], initial):
                decided[key] = True
                tests.add("a sweep that found a valid order")
    mask = np.zeros(len(ops), dtype=np.bool_)
    mask[all_ops.op[decided[all_ops.key]]] = True
    return Decision(" and ".join(sorted(tests)), mask, violation)


def judge_zones(ops: Intervals, reads: Mask, initial: int) -> tuple[Mask, Violation | None]:
    """Return the mask of the registers that are proved linearizable, and a violation or None.

    Args:
        initial: The registers' initial value, as its integer code in ``ops.values``.
    """
    registers = _Registers(ops, ops.cell(ops.value), ops.cell(ops.expected), ~reads)
    decided = np.ones(len(ops.first), dtype=np.bool_)
    decided[ops.key[ops.odd | (ops.expected == ops.value)]] = False
    violation = registers.unwritten(initial, ops.acked)
    if violation is None and decided.any():
        needed, settled = registers.needed()
        decided[ops.key[~settled]] = False
        registers = registers.only(needed)
        decided[registers.ops.key[registers.written_twice(initial)]] = False
        violation = registers.only(decided[registers.ops.key]).judge(initial)
    return decided & (violation is None), violation


@dataclass(frozen=True, slots=True)
class _Registers:
    """The operations on all registers. A *cell* is one integer that identifies both a register and a value.

    Attributes:
        cell: The cell of the value that each operation reads or writes.
        before: The cell of the value that a compare-and-set expects, or else −1.
        writes: The mask of the operations that write, including compare-and-sets.
    """

    ops: Intervals
    cell: I64
    before: I64
    writes: Mask

    def only(self, chosen: Mask) -> _Registers:
        return _Registers(self.ops.only(chosen), self.cell[chosen], self.before[chosen], self.writes[chosen])

    def seen(self, by: Mask) -> tuple[I64, I64]:
        """Return two parallel arrays: the cell of each observed value, and the index of the operation that saw it.

        A value is observed if a read returns it, or if a compare-and-set in the mask ``by`` expects it.
        """
        reads = np.flatnonzero(~self.writes)
        swaps = np.flatnonzero((self.before >= 0) & by)
        return np.concatenate([self.cell[reads], self.before[swaps]]), np.concatenate([reads, swaps])

    def unwritten(self, initial: int, by: Mask) -> Violation | None:
        """Return a violation if a read, or a compare-and-set in ``by``, saw a value before any write of it began."""
        cells, places = self.seen(by)
        others = cells % (len(self.ops.values) + 1) != initial
        return unheard_of(self.ops, (cells[others], places[others]), self.cell, self.writes, ("saw", "wrote"))

    def needed(self) -> tuple[Mask, Mask]:
        """Return two masks: the operations that must have taken effect, and those for which the answer is known.

        A write with an unknown outcome must have taken effect if an operation that took effect saw its value. Such
        dependencies are traced for at most ``_ROUNDS`` steps. If the limit is reached, the remaining operations with an
        unknown outcome are left out of the second mask.
        """
        keep = self.ops.acked.copy()
        settled = np.ones(len(self.ops), dtype=np.bool_)
        if keep.all():
            return keep, settled
        cells, _ = self.seen(self.ops.acked)
        maybe = np.flatnonzero(~keep)
        for _ in range(_ROUNDS):
            found = maybe[np.isin(self.cell[maybe], cells)]
            if not len(found):
                return keep, settled
            keep[found] = True
            maybe = np.flatnonzero(~keep)
            cells = self.before[found]
            cells = cells[cells >= 0]
        settled[maybe] = False
        return keep, settled

    def written_twice(self, initial: int) -> Mask:
        """Return the mask of the writes whose value is the initial value or is also written by another operation."""
        at_first: Mask = self.writes & (self.cell % (len(self.ops.values) + 1) == initial)
        return at_first | twice(self.cell, self.writes)

    def judge(self, initial: int) -> Violation | None:
        """Return a violation, or None if the registers are linearizable. Each value must be written only once."""
        if not len(self.ops):
            return None
        if (violation := self.unwritten(initial, np.ones(len(self.ops), dtype=np.bool_))) is not None:
            return violation
        width = len(self.ops.values) + 1
        cells, cluster = np.unique(
            np.concatenate([self.cell, self.before[self.before >= 0]]), return_inverse=True
        )
        mine = cluster[: len(self.ops)]
        follows = np.arange(len(cells))
        swaps = np.flatnonzero(self.before >= 0)
        follows[mine[swaps]] = cluster[len(self.ops) :]
        if (violation := self._two_from_one(swaps)) is not None:
            return violation
        root, depth = chains(follows)
        if (lost := np.flatnonzero(follows[root] != root)).size:
            place = int(swaps[np.flatnonzero(np.isin(mine[swaps], lost))[0]])
            return self._violation(
                f"op {self.ops.op[place]} is part of a cycle of compare-and-set operations, each of which expects a "
                "value that another wrote",
                place,
                (),
            )
        stage = 2 * depth[mine] + ~self.writes
        if (violation := self._within(root[mine], stage)) is not None:
            return violation
        present = np.flatnonzero(cells % width == initial)
        first = self.ops.first[cells[present] // width]
        return self._between(root[mine], len(cells), root[present], first)

    def _two_from_one(self, swaps: I64) -> Violation | None:
        order = swaps[np.argsort(self.before[swaps], kind="stable")]
        again = np.flatnonzero(np.diff(self.before[order]) == 0)
        if not len(again):
            return None
        first, other = int(order[again[0]]), int(order[again[0] + 1])
        what = self.ops.name(int(self.before[first]))
        return self._violation(
            f"ops {self.ops.op[first]} and {self.ops.op[other]} both replaced {what}, which was written only once",
            other,
            (int(self.ops.op[first]),),
        )

    def _within(self, block: I64, stage: I64) -> Violation | None:
        """Return a violation if the order within a chain of compare-and-sets contradicts real time.

        An operation must not complete before the invocation of an operation that precedes it in the chain. For
        example, a read must not complete before its write begins.
        """
        order = np.lexsort((stage, block))
        groups = np.flatnonzero(np.diff(block[order], prepend=-1) | np.diff(stage[order], prepend=-1))
        begun = np.maximum.reduceat(self.ops.begin[order], groups)
        block_of = block[order[groups]]
        size = int(self.ops.last.max()) + 2
        rank = np.cumsum(np.diff(block_of, prepend=block_of[0]) != 0)
        latest = np.maximum.accumulate(begun + rank * size) - rank * size
        bound = np.full(len(groups), -1, dtype=np.int64)
        bound[1:] = np.where(rank[1:] == rank[:-1], latest[:-1], -1)
        sizes = np.diff(np.append(groups, len(order)))
        wrong = self.ops.end[order] < np.repeat(bound, sizes)
        if not wrong.any():
            return None
        place = int(order[np.flatnonzero(wrong)[0]])
        limit = int(np.repeat(bound, sizes)[wrong][0])
        other = int(self.ops.op[np.flatnonzero(self.ops.begin == limit)[0]])
        what = self.ops.name(int(self.cell[place]))
        return self._violation(
            f"op {self.ops.op[place]} saw or wrote {what} and must come after op {other}, but it completed before op "
            f"{other} began",
            place,
            (other,),
        )

    def _between(self, block: I64, blocks: int, initial: I64, first: I64) -> Violation | None:
        """Return a violation if real time requires each of two chains of values to come before the other."""
        far = int(self.ops.last.max()) + 1
        ended, begun = np.full(blocks, far, dtype=np.int64), np.full(blocks, -1, dtype=np.int64)
        np.minimum.at(ended, block, self.ops.end)
        np.maximum.at(begun, block, self.ops.begin)
        ended[initial] = first
        begun[initial] = np.maximum(begun[initial], first)
        used = np.flatnonzero(begun >= 0)
        forward = used[ended[used] < begun[used]]
        forward = forward[np.argsort(ended[forward])]
        overlap = np.flatnonzero(ended[forward][1:] < np.maximum.accumulate(begun[forward])[:-1])
        if len(overlap):
            later = int(forward[overlap[0] + 1])
            earlier = forward[: overlap[0] + 1]
            return self._both_ways(block, int(earlier[np.argmax(begun[earlier])]), later, ended, begun)
        if not len(forward):
            return None
        backward = used[ended[used] >= begun[used]]
        around = np.searchsorted(ended[forward], begun[backward]) - 1
        inside = (around >= 0) & (ended[backward] < begun[forward[np.maximum(around, 0)]])
        if not inside.any():
            return None
        place = int(np.flatnonzero(inside)[0])
        return self._both_ways(block, int(forward[around[place]]), int(backward[place]), ended, begun)

    def _both_ways(self, block: I64, this: int, other: int, ended: I64, begun: I64) -> Violation:
        ops = self.ops

        def members(which: int) -> tuple[int | None, int, str]:
            ends = np.flatnonzero((block == which) & (ops.end == ended[which]))
            begins = int(np.flatnonzero((block == which) & (ops.begin == begun[which]))[0])
            return (int(ends[0]) if len(ends) else None), begins, ops.name(int(self.cell[begins]))

        first_of_this, last_of_this, value = members(this)
        first_of_other, last_of_other, between = members(other)
        since = "initially" if first_of_this is None else f"before op {ops.op[last_of_other]} began"
        others = (first_of_this, first_of_other, last_of_other)
        return self._violation(
            f"the value was {value} {since}, then {between}, then {value} again in op {ops.op[last_of_this]}, "
            "although each value was written only once",
            last_of_this,
            tuple(dict.fromkeys(int(ops.op[each]) for each in others if each is not None)),
        )

    def _violation(self, message: str, place: int, others: tuple[int, ...]) -> Violation:
        return Violation(message, int(self.ops.op[place]), others)
