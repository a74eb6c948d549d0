"""Decides linearizability for keys that hold a string (a *text*) and support put, append and get.

No search is needed if each text that a get returned shows which operations built it. The key is then a register, in
which each put or append writes a unique value of its own. A put becomes a write. An append that some get observed
becomes a compare-and-set that expects the value of the previous put or append. An append that no get observed becomes
a write, because no get can follow it before the next put. zones.py decides linearizability for such a register, in
which each value is written once.

The cost is O(n log n), plus O(length) for each text that a key was seen to hold.

Source: Kingsbury and Alvaro, "Elle" (VLDB 2021), for inferring the order of appends from their result.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Hashable
from dataclasses import replace
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

import numpy as np

from outlast._internal.results.checkers.linearizable.intervals import (
    NIL,
    UNSAID,
    Decision,
    Intervals,
    Values,
    Violation,
    intervals,
)
from outlast._internal.results.checkers.linearizable.models import Model
from outlast._internal.results.checkers.linearizable.zones import judge_zones
from outlast._internal.results.history.op import NEVER, Ops

_TEST: Final = "comparing the order of appends across reads"
_WAYS_MAX: Final = 16
_UNREAD_MAX: Final = 200
"""The recursion limit of ``_Key.ways``, which removes one append from the end of a string at each level."""
_NOBODY: Final = -1
_Op = tuple[int, str, str, int, int]
"""An operation, as (row in the ``Intervals``, function, text, invocation, completion)."""


class _AmbiguousError(Exception):
    """Raised if the strings that were read from a key do not determine which puts and appends built them."""


class _Derivation(NamedTuple):
    """One sequence of a put and appends that can have produced a string, stored as a linked list.

    Attributes:
        place: The index, in the ``Intervals``, of the last put or append. It is ``_NOBODY`` for the key's initial
            string.
        before: If the last write is an append, the sequence that built the string before that append. It is None
            for a put, and for the key's initial string.
        since: The earliest time at which the key can have held the text.
        until: The latest time at which the key can have held the text.
    """

    place: int
    before: _Derivation | None
    since: int
    until: int


class _Key:
    """The puts and appends on one key, indexed to find which sequences of them can have produced a given string."""

    def __init__(self, ops: list[_Op], initial: Hashable) -> None:
        writes = [op for op in ops if op[1] != "get"]
        begins = [op[3] for op in writes]
        first_end = list(accumulate((op[4] for op in reversed(writes)), min, initial=int(NEVER)))[::-1]
        self._puts: dict[Hashable, list[_Derivation]] = defaultdict(list)
        self._puts[initial].append(_Derivation(_NOBODY, None, -1, first_end[0]))
        self._appends: dict[str, list[tuple[int, int, int, int]]] = defaultdict(list)
        for place, f, text, begin, end in writes:
            until = first_end[bisect_right(begins, end)]
            if f == "put":
                self._puts[text].append(_Derivation(place, None, begin, until))
            else:
                self._appends[text].append((place, begin, end, until))
        self._lengths = {len(text) for text in self._appends}
        self._known: dict[str, list[_Derivation]] = {}

    def ways(self, text: str, depth: int = 0) -> list[_Derivation]:
        """Return each sequence of writes that can have produced ``text`` without violating real-time order.

        Raise _AmbiguousError if they are too many or too long to trace, or if an append is empty.
        """
        if text in self._known:
            return self._known[text]
        if depth > _UNREAD_MAX or 0 in self._lengths:
            raise _AmbiguousError
        found = list(self._puts.get(text, ()))
        for length in self._lengths:
            if length > len(text):
                continue
            for place, begin, end, until in self._appends.get(text[-length:], ()):
                for way in self.ways(text[:-length], depth + 1):
                    if way.since < end and begin < way.until:
                        found.append(_Derivation(place, way, max(way.since, begin), until))
        if len(found) > _WAYS_MAX:
            raise _AmbiguousError
        self._known[text] = found
        return found


def appends(model: Model, ops: Ops) -> Decision:
    """Decide linearizability for the keys whose reads can each be traced to at most one sequence of writes."""
    said = intervals(model, ops)
    said = said.only(~ops.f_is("get")[said.op] | (said.acked & (said.value != UNSAID)))
    texts = {code: text for text, code in said.values.others.items() if isinstance(text, str)}
    rows = list(
        enumerate(zip(*(each.tolist() for each in (said.f, said.value, said.begin, said.end)), strict=True))
    )
    follows: dict[int, int] = {}
    odd = np.zeros(len(said), dtype=np.bool_)
    for low, high in pairwise(np.searchsorted(said.key, np.arange(len(said.first) + 1)).tolist()):
        try:
            if any(value not in texts for _, (_, value, _, _) in rows[low:high]):
                raise _AmbiguousError
            of_key = [
                (at, ops.f_names[f], texts[value], begin, end)
                for at, (f, value, begin, end) in rows[low:high]
            ]
            traced = _trace(said, of_key, model.initial)
        except _AmbiguousError:
            odd[low:high] = True
            continue
        if isinstance(traced, Violation):
            return Decision(_TEST, np.zeros(len(ops), dtype=np.bool_), traced)
        follows |= traced
    gets, before = ops.f_is("get")[said.op], np.full(len(said), UNSAID)
    before[list(follows)] = [place + 1 for place in follows.values()]  # _NOBODY becomes NIL
    registers = replace(
        said,
        value=np.where(gets, before, np.arange(len(said)) + 1),
        expected=np.where(gets, UNSAID, before),
        values=_Texts(said.op, {}),
    )
    decided, violation = judge_zones(registers.only(~odd), gets[~odd], NIL)
    decided[said.key[odd]] = False
    mask = np.zeros(len(ops), dtype=np.bool_)
    mask[said.op[decided[said.key]]] = True
    return Decision(_TEST, mask, violation)


class _Texts(Values):
    """Describes each string in messages by the operation that produced it, such as "the text left by op 7"."""

    def name(self, code: int) -> str:
        return "the initial text" if code == NIL else f"the text left by op {self.numbers[code - 1]}"


def _trace(said: Intervals, ops: list[_Op], initial: Hashable) -> dict[int, int] | Violation:
    """Map each get and each observed append to the write that directly precedes it, or return a violation.

    Raises:
        _AmbiguousError: A text can have been built in more than one way.
    """
    key = _Key(ops, initial)
    follows: dict[int, _Derivation] = {}
    for place, f, text, begin, end in ops:
        if f != "get":
            continue
        ways = [way for way in key.ways(text) if way.since < end and begin < way.until]
        if not ways:
            op = int(said.op[place])
            return Violation(
                f"op {op} read {text[:200]!r}, which no order of puts and appends can produce at that time",
                op,
                (),
            )
        if len(ways) > 1:
            raise _AmbiguousError
        way = follows[place] = ways[0]
        while way.before is not None and follows.get(way.place) is not way.before:
            if way.place in follows:
                op, other = int(said.op[place]), int(said.op[way.place])
                return Violation(f"op {op} saw the append of op {other} at a second position", op, (other,))
            follows[way.place] = way.before
            way = way.before
    return {place: way.place for place, way in follows.items()}
