"""Decides, without a search, whether a grow-only set is linearizable. Each read must return the whole set.

The sets that were read must form a chain under inclusion. The chain orders the operations into stages. The reads
that returned the same set form one stage. An add belongs to the stage just before the first read that saw its
element, or to the last stage if no read saw the element. The set is linearizable if no operation of a later stage
completed before an operation of an earlier stage began.

An element that was added several times takes effect with its first add. The other adds change nothing and
come after it. A crashed add whose element no read saw can be ignored. The cost is O(n log n), plus the total
size of the reads.

Source: Emmi and Enea, "Sound, complete, and tractable linearizability monitoring for concurrent collections"
(POPL 2018), on collections. The stages are Outlast's addition.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.linearizable.intervals import Decision, Violation
from outlast._internal.results.checkers.linearizable.models import UNKNOWN, Model, decode
from outlast._internal.results.checkers.values import each_key
from outlast._internal.results.history.op import I64, NEVER, NONE, Ops, Outcome
from outlast._internal.results.history.values import written

_TEST = "ordering the sets that were read"


def chain(model: Model, ops: Ops) -> Decision:
    """Decide linearizability for each set from which nothing is removed."""
    mask = np.zeros(len(ops), dtype=np.bool_)
    happened = np.flatnonzero(ops.outcome != int(Outcome.FAIL))
    removes = ops.f_is("remove")
    for _, members in each_key(ops, happened):
        found = _AddOnly(model, ops).judge(np.sort(members), removing=bool(removes[members].any()))
        if found is not None:
            return Decision(_TEST, np.zeros(len(ops), dtype=np.bool_), found)
        if not removes[members].any():
            mask[members] = True
    return Decision(_TEST, mask)


class _AddOnly:
    """The linearizability test for one grow-only set.

    Reads are decoded one at a time, because their total size is quadratic in the size of the set.

    Attributes:
        begun: For each element, the (position, operation index) of the earliest invocation of an add.
        ended: For each element, the (position, operation index) of the earliest acknowledgement of an add.
        reads: The acknowledged reads, in order of completion.
        size: The number of elements that each read returned.
    """

    def __init__(self, model: Model, ops: Ops) -> None:
        self.model, self.ops = model, ops
        self.begun: dict[Hashable, tuple[int, int]] = {}
        self.ended: dict[Hashable, tuple[int, int]] = {}
        self.reads: list[int] = []
        self.size: dict[int, int] = {}

    def judge(self, members: I64, *, removing: bool) -> Violation | None:
        """Return why the set is not linearizable, or None.

        If the set has removes, this checks only that each read returned a set of elements whose adds had
        begun.
        """
        f_names, codes = self.ops.f_names, self.ops.f[members].tolist()
        for op, code in zip(members.tolist(), codes, strict=True):
            if f_names[code] == "add":
                self._add(op)
            elif f_names[code] == "read" and self._acked(op):
                self.reads.append(op)
        self.reads.sort(key=lambda op: int(self.ops.complete_pos[op]))
        return self._unheard_of() or (None if removing else self._out_of_order())

    def _acked(self, op: int) -> bool:
        return int(self.ops.outcome[op]) == int(Outcome.OK)

    def _value(self, op: int) -> Any:
        number, text = int(self.ops.value[op]), None if self.ops.payload is None else self.ops.payload[op]
        f = self.ops.f_names[int(self.ops.f[op])]
        try:
            return decode(self.model.name, f, None if number == NONE else number, text)
        except (ValueError, TypeError) as error:
            raise HistoryError(f"op {op}: :{f} {text} is not a valid set operation: {error}") from None

    def _add(self, op: int) -> None:
        value = self._value(op)
        begin, end = (int(self.ops.invoke_pos[op]), op), (int(self.ops.complete_pos[op]), op)
        self.begun[value] = min(self.begun.get(value, begin), begin)
        if self._acked(op):
            self.ended[value] = min(self.ended.get(value, end), end)

    def _unheard_of(self) -> Violation | None:
        known: frozenset[Any] = frozenset()
        for op in self.reads:
            members, end = self._value(op), int(self.ops.complete_pos[op])
            if members == UNKNOWN:
                continue
            if not isinstance(members, frozenset):
                return Violation(f"op {op} read something that is not a set: {written(members)[:60]}", op, ())
            for element in members - known:
                begin, add = self.begun.get(element, (NEVER, -1))
                if add < 0:
                    return Violation(f"op {op} saw {written(element)}, which was never added", op, ())
                if begin > end:
                    message = f"op {op} saw {written(element)}, but completed before op {add} began to add it"
                    return Violation(message, op, (add,))
            known = members
            self.size[op] = len(members)
        return None

    def _out_of_order(self) -> Violation | None:
        """Return the first place where the order of the reads' results contradicts real time, or None.

        The reads are visited from the smallest result to the largest, and each result must contain the previous
        one. Each distinct result is a stage, and its new elements must have been added since the previous stage.
        ``latest`` is the (history position, operation index) of the latest invocation in the earlier stages.
        """
        latest = following = (-1, -1)
        seen: frozenset[Any] = frozenset()
        last_read = -1
        for op in sorted(self.size, key=self.size.__getitem__):
            members = self._value(op)
            if not seen <= members:
                gone, other = next(iter(seen - members)), next(iter(members - seen), None)
                message = (
                    f"op {last_read} saw {written(gone)} but not {written(other)}, while op {op} saw "
                    f"{written(other)} but not {written(gone)}"
                )
                return Violation(message, op, (last_read,))
            entering = members - seen
            if entering or last_read < 0:
                latest = following  # All reads of the previous stage have been processed.
                for element in entering:
                    if (late := self._late(element, latest)) is not None:
                        return late
                latest = max([latest, *(self.begun[element] for element in entering)])
            end = int(self.ops.complete_pos[op])
            if end < latest[0]:
                message = (
                    f"op {op} completed before op {latest[1]} began, but saw a state that must come after op "
                    f"{latest[1]}"
                )
                return Violation(message, op, (latest[1],))
            following = max(following, latest, (int(self.ops.invoke_pos[op]), op))
            seen, last_read = members, op
        unseen = (self._late(element, following) for element in self.ended if element not in seen)
        return next((late for late in unseen if late is not None), None)

    def _late(self, element: Hashable, latest: tuple[int, int]) -> Violation | None:
        """Return a violation if the add of ``element`` was acknowledged before the operation ``latest`` began.

        The caller knows from the reads that the add must have taken effect after that operation.
        """
        end, add = self.ended.get(element, (NEVER, -1))
        if end > latest[0]:
            return None
        message = (
            f"op {add} added {written(element)} before op {latest[1]} began, but the reads show that it took effect "
            f"after op {latest[1]}"
        )
        return Violation(message, latest[1], (add,))
