"""The lifetimes of elements that are inserted once and removed at most once, for the queue and stack tests.

An element is *certainly present* from the completion of the operation that inserted it to the invocation of
the one that removed it.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.results.checkers.linearizable.intervals import (
    NIL,
    Intervals,
    Violation,
    functions,
    twice,
    unheard_of,
)
from outlast._internal.results.history.op import I64, Mask, Ops


@dataclass(frozen=True, slots=True)
class ElementLifetimes:
    """The lifetime of each element of a history's queues or stacks (its objects), from insertion to removal.

    Only objects whose elements are each inserted once are covered.

    Attributes:
        into: For each element, the row in ``ops`` of the operation that inserted the element.
        out: The row of the operation that removed the element, or −1 if no acknowledged operation did. Such an
            element is called *missing*.
        into_begin, into_end: When the insertion was invoked and completed.
        out_begin, out_end: When the removal was invoked and completed. For a missing element, both are after
            all other events of its object.
        empties: The rows of the operations that returned "empty".
        crashed: The rows of the removals with an unknown outcome (*crashed*), each of which may have removed any
            one element.
        undecided: For each object, whether it needs the general linearizability search instead, because an element
            was inserted twice or nil was inserted.
    """

    ops: Intervals
    into: I64
    out: I64
    into_begin: I64
    into_end: I64
    out_begin: I64
    out_end: I64
    empties: I64
    crashed: I64
    undecided: Mask

    @classmethod
    def of(cls, ops: Ops, all_ops: Intervals, into_name: str, out_name: str) -> ElementLifetimes | Violation:
        """Compute the lifetimes. O(n log n).

        Return a violation instead if an element was removed twice, or before any operation began to insert
        it.
        """
        puts = np.isin(all_ops.f, functions(ops, into_name))
        takes = ~puts & all_ops.acked
        empties = takes & (all_ops.value <= NIL)
        takes &= ~empties
        cell = all_ops.cell(all_ops.value)
        taken = np.flatnonzero(takes)
        verbs = (f"{out_name}d".replace("pd", "pped"), f"{into_name}d".replace("hd", "hed"))
        wrong = unheard_of(all_ops, (cell[taken], taken), cell, puts, verbs)
        if wrong is not None:
            return wrong
        puts_kept = puts & (all_ops.acked | np.isin(cell, cell[taken]))
        undecided = np.zeros(len(all_ops.first), dtype=np.bool_)
        # Leave a queue or stack to the general linearizability search if nil was inserted into it, because removing
        # nil looks the same as finding it empty.
        undecided[all_ops.key[puts & (all_ops.value <= NIL)]] = True
        undecided[all_ops.key[twice(cell, puts_kept)]] = True
        here = ~undecided[all_ops.key]
        again = np.flatnonzero(twice(cell, takes & here))
        if len(again):
            last = int(again[np.argmax(all_ops.begin[again])])
            same = tuple(all_ops.op[again[cell[again] == cell[last]]].tolist())
            message = f"ops {same[0]} and {same[1]} both {verbs[0]} {all_ops.name(int(cell[last]))}"
            return Violation(message, int(all_ops.op[last]), same)
        into = np.flatnonzero(puts_kept & here)
        into = into[np.argsort(cell[into], kind="stable")]
        taken = np.flatnonzero(takes & here)
        out = np.full(len(into), -1, dtype=np.int64)
        out[np.searchsorted(cell[into], cell[taken])] = taken
        last_of = all_ops.last[all_ops.key[into]]
        return cls(
            all_ops,
            into,
            out,
            all_ops.begin[into],
            all_ops.end[into],
            np.where(out < 0, last_of, all_ops.begin[out]),
            np.where(out < 0, last_of, all_ops.end[out]),
            np.flatnonzero(empties & here),
            np.flatnonzero(~puts & ~all_ops.acked & here),
            undecided,
        )

    def covered(self, among: Mask) -> I64:
        """Return, for each time t, how many elements in ``among`` are certainly present between t and t + 1. O(n)."""
        change = np.zeros(int(self.ops.last.max()) + 2, dtype=np.int64)
        sure = among & (self.into_end < self.out_begin)
        np.add.at(change, self.into_end[sure], 1)
        np.subtract.at(change, self.out_begin[sure], 1)
        return np.cumsum(change)

    def decision(
        self, test: str, ops: Ops, violation: Violation | None
    ) -> tuple[str, Mask, Violation | None]:
        """Return a ``Decision``'s fields: ``test``, a mask of the operations proved linearizable, and ``violation``."""
        mask = np.zeros(len(ops), dtype=np.bool_)
        if violation is None:
            mask[self.ops.op[~self.undecided[self.ops.key]]] = True
        return test, mask, violation

    def not_empty(self, place: int, what: str) -> Violation:
        """Return the violation for the operation in row ``place``, which wrongly returned "empty".

        Args:
            what: The kind of object, for the message.
        """
        ops, op = self.ops, int(self.ops.op[place])
        over = np.flatnonzero((self.into_end <= ops.begin[place]) & (self.out_begin > ops.begin[place]))
        if not len(over):
            return Violation(
                f"op {op} found the {what} empty, but it was never empty while that operation ran", op, ()
            )
        there = self.into[over[np.argmax(self.out_begin[over])]]
        name, maker = ops.values.name(int(ops.value[there])), int(ops.op[there])
        return Violation(
            f"op {op} found the {what} empty, but it contained {name}, added by op {maker}",
            op,
            (maker,),
        )


def next_free(free: Mask) -> I64:
    """Return, for each index, the first index from there on where ``free`` is set, or ``len(free)`` if none. O(n)."""
    n = len(free)
    places = np.where(free, np.arange(n), n)
    return np.minimum.accumulate(places[::-1])[::-1]
