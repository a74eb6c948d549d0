"""Stores a history's operations as arrays, for the fast linearizability tests that avoid searching for an order.

An object is the register, queue or other value under one key. The objects' histories are laid end to end on one
time axis, so that a test can process all of them at once. On that axis, operations on different objects never
overlap. An operation that never completes lasts until the end of its object's history.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, replace
from itertools import count
from typing import Final

import numpy as np

from outlast._internal.results.checkers.linearizable.models import UNKNOWN, Model, decode
from outlast._internal.results.checkers.values import any_of
from outlast._internal.results.history.op import I64, NONE, Mask, Ops, Outcome
from outlast._internal.results.history.values import written

UNSAID: Final = -1
"""The code for a value that the client did not receive."""

NIL: Final = 0
"""The code for nil."""


@dataclass(frozen=True, slots=True)
class Violation:
    """Why an object is not linearizable.

    Attributes:
        message: The explanation, in one sentence.
        op: The history index of the operation that shows the violation.
        others: The history indices of the operations that it contradicts.
    """

    message: str
    op: int
    others: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Decision:
    """The result of a fast linearizability test, which decides without searching for an order of the operations.

    Attributes:
        test: The name of the test, for messages.
        decided: For each operation in the history, whether its object was proved linearizable.
        violation: The first violation that was found, or None.
    """

    test: str
    decided: Mask
    violation: Violation | None = None


@dataclass(frozen=True, slots=True)
class Values:
    """Maps each value in a history to a small integer code, so that values can be stored in numpy arrays.

    Attributes:
        numbers: The integer values in ascending order. Their codes start at 1.
        others: The code of each other value.
    """

    numbers: I64
    others: dict[Hashable, int]

    def __len__(self) -> int:
        return len(self.numbers) + len(self.others) + 1

    def code(self, value: Hashable) -> int:
        """Return the code of a value, or an unused code if the value does not occur in the history. O(log n)."""
        if value is None:
            return NIL
        if value == UNKNOWN:
            return UNSAID
        if isinstance(value, int) and _is_small(value):
            place = int(np.searchsorted(self.numbers, value))
            return place + 1 if place < len(self.numbers) and self.numbers[place] == value else len(self)
        return self.others.get(value, len(self))

    def name(self, code: int) -> str:
        """Format the value with this code for a message."""
        if code == NIL:
            return "nil"
        if code <= len(self.numbers):
            return str(self.numbers[code - 1])
        return next(written(value) for value, known in self.others.items() if known == code)


@dataclass(frozen=True, slots=True)
class Intervals:
    """The operations that may have taken effect, one per row, ordered by object and then by invocation.

    Attributes:
        op: The operation's index in the history.
        key: The index of the object (such as a register) that it operates on.
        begin: The time of its invocation on the common time axis, on which all recorded events have distinct
            times.
        end: The time of its completion, or its object's ``last`` if it was not acknowledged.
        f: Its function, as an index into the history's ``f_names``.
        value: The code of its value, which is NIL, UNSAID or positive.
        expected: The code of the value that a compare-and-set expects, or else UNSAID.
        odd: Whether the operation is a compare-and-set whose value is not a known [expected, new] pair. Only the
            full search can check it.
        acked: Whether the operation was acknowledged.
        first: For each object, a time before all its events.
        last: For each object, a time after all its events.
    """

    op: I64
    key: I64
    begin: I64
    end: I64
    f: I64
    value: I64
    expected: I64
    odd: Mask
    acked: Mask
    first: I64
    last: I64
    values: Values

    def __len__(self) -> int:
        return len(self.op)

    def only(self, chosen: Mask | slice) -> Intervals:
        """Return only the chosen rows. O(n)."""
        if not isinstance(chosen, slice) and chosen.all():
            return self
        columns = ("op", "key", "begin", "end", "f", "value", "expected", "odd", "acked")
        return replace(self, **{each: getattr(self, each)[chosen] for each in columns})

    def cell(self, value: I64) -> I64:
        """Combine each row's object and value code into one number, called a *cell*.

        A value that is unknown gives −1.
        """
        return np.where(value < 0, -1, self.key * (len(self.values) + 1) + value)

    def name(self, cell: int) -> str:
        """Format the value of a cell (see ``cell``) for a message."""
        return self.values.name(cell % (len(self.values) + 1))


def intervals(model: Model, ops: Ops) -> Intervals:
    """Build the ``Intervals`` of a history. Raise ValueError if a payload is not valid JSON. O(n log n)."""
    chosen = np.flatnonzero(ops.outcome != int(Outcome.FAIL))
    keys, key = np.unique(ops.key[chosen], return_inverse=True)
    order = np.argsort(key, kind="stable")
    chosen, key = chosen[order], key[order]
    # An operation with an unknown outcome may take effect at any later time.
    n, never = len(chosen), ops.outcome[chosen] != int(Outcome.OK)
    places = ops.complete_pos[chosen[~never]]
    last = int(max(places.max(initial=0), ops.invoke_pos[chosen].max(initial=0)))
    span = last + 3
    begin = ops.invoke_pos[chosen] + key * span + 1
    end = np.where(never, span - 1, ops.complete_pos[chosen] + 1) + key * span
    first = np.arange(len(keys)) * span
    if len(keys) > 1:  # Renumber the times consecutively to keep later arithmetic from overflowing.
        marks = np.concatenate([begin, end[~never], first, first + span - 1])
        by_place = np.argsort(marks, kind="stable")
        rank = np.empty(len(marks), dtype=np.int64)
        rank[by_place] = np.arange(len(marks))
        ended = n + int((~never).sum())
        first, lasts = rank[ended : ended + len(keys)], rank[ended + len(keys) :]
        begin, finished = rank[:n], rank[n:ended]
        end = lasts[key]
        end[~never] = finished
    else:
        lasts = first + span - 1
    value, expected, odd, values = _codes(model, ops, chosen)
    return Intervals(
        op=chosen,
        key=key,
        begin=begin,
        end=end,
        f=ops.f[chosen].astype(np.int64),
        value=value,
        expected=expected,
        odd=odd,
        acked=~never,
        first=first,
        last=lasts,
        values=values,
    )


def _codes(model: Model, ops: Ops, chosen: I64) -> tuple[I64, I64, Mask, Values]:
    """Return the ``Intervals`` fields ``value``, ``expected``, ``odd`` and ``values`` for the operations ``chosen``."""
    plain, numbers = ops.value[chosen], ops.value[chosen] != NONE
    odd = ops.f_is("cas")[chosen]  # Cleared below for each cas that has the form [expected new].
    calls: dict[tuple[int, str], int] = {}
    texts = ops.payload or ()
    which = [
        -1 if (text := texts[op]) is None else calls.setdefault((f, text), len(calls))
        for op, f in (zip(chosen.tolist(), ops.f[chosen].tolist(), strict=True) if texts else ())
    ]
    said: list[Hashable] = []  # Two entries for each distinct call: the expected value, then the value.
    for f, text in calls:
        value = decode(model.name, ops.f_names[f], None, text)
        if ops.f_names[f] != "cas":
            said += UNKNOWN, value
        else:
            said += value if isinstance(value, tuple) and len(value) == 2 else (UNKNOWN, None)
    named = [value for value in dict.fromkeys(said) if value is not None and value is not UNKNOWN]
    small = [value for value in named if _is_small(value)]
    distinct, ranks = np.unique(
        np.concatenate([np.array(small, dtype=np.int64), plain[numbers]]), return_inverse=True
    )
    others = dict(zip((value for value in named if not _is_small(value)), count(len(distinct) + 1)))
    column = np.where(any_of(ops, ("read", "get", "dequeue", "pop"))[chosen], UNSAID, NIL)
    column[numbers] = ranks[len(small) :] + 1
    expected = np.full(len(chosen), UNSAID, dtype=np.int64)
    if calls:
        codes = {None: NIL, **others, **dict(zip(small, (ranks[: len(small)] + 1).tolist(), strict=True))}
        pairs = np.array([UNSAID if value is UNKNOWN else codes[value] for value in said]).reshape(-1, 2)
        call = np.array(which)
        expected[call >= 0], column[call >= 0] = pairs[call[call >= 0]].T
    return column, expected, odd & (expected == UNSAID), Values(distinct, others)


def _is_small(value: Hashable) -> bool:
    return type(value) is int and NONE < value < -NONE


def functions(ops: Ops, *names: str) -> list[int]:
    """Return the function codes for ``names``, omitting names that do not occur in the history."""
    return [code for code, name in enumerate(ops.f_names) if name in names]


def twice(cells: I64, among: Mask) -> Mask:
    """Return the mask of the rows in ``among`` whose cell occurs more than once in ``among``. O(n log n).

    A cell identifies an object and a value together. See ``Intervals.cell``.
    """
    found, counts = np.unique(cells[among], return_counts=True)
    if len(found) == int(among.sum()):
        return np.zeros(len(cells), dtype=np.bool_)
    return among & np.isin(cells, found[counts > 1])


def unheard_of(
    ops: Intervals, seen: tuple[I64, I64], cells: I64, makers: Mask, verbs: tuple[str, str]
) -> Violation | None:
    """Return a violation if an operation saw a value before any write of it began. O(n log n).

    Args:
        seen: Two parallel arrays: the values that were seen, and the rows of the operations that saw them. Each
            value is given as a cell, a number that combines an object and a value.
        cells: The cell of each row.
        makers: The mask of the rows that write their cell's value.
        verbs: The verbs for seeing and for writing a value, for the message.
    """
    wanted, places = seen
    makes = np.flatnonzero(makers)
    makes = makes[np.lexsort((ops.begin[makes], cells[makes]))]
    made = cells[makes]
    at = np.searchsorted(made, wanted)
    there = at < len(makes)
    there[there] = made[at[there]] == wanted[there]
    begun = np.full(len(wanted), np.iinfo(np.int64).max)
    begun[there] = ops.begin[makes[at[there]]]
    wrong = np.flatnonzero(begun > ops.end[places])
    if not len(wrong):
        return None
    worst = int(wrong[np.argmin(ops.end[places[wrong]])])
    place = int(places[worst])
    op, what = int(ops.op[place]), ops.name(int(wanted[worst]))
    if there[worst]:
        maker = int(ops.op[makes[at[worst]]])
        message = (
            f"op {op} {verbs[0]} {what}, but completed before the start of op {maker}, which {verbs[1]} it"
        )
        return Violation(message, op, (maker,))
    return Violation(f"op {op} {verbs[0]} {what}, which no operation {verbs[1]}", op, ())


def chains(follows: I64) -> tuple[I64, I64]:
    """Return each element's list head, and its distance from that head. The elements form linked lists.

    The algorithm is pointer jumping. An element in a cycle has no head, and gets an element of the cycle instead.

    Args:
        follows: The predecessor of each element, or the element itself if it is a head.
    """
    root, depth = follows.copy(), (follows != np.arange(len(follows))).astype(np.int64)
    for _ in range(max(1, len(follows)).bit_length() + 1):
        further = root[root]
        if (further == root).all():
            break
        depth = depth + depth[root]
        root = further
    return root, depth
