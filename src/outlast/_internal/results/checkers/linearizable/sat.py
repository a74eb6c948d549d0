"""Decides linearizability with a SAT solver, for objects that consist of registers.

With many clients, the general backtracking search may notice a wrong choice only long after making it. It then
retries all the later choices before it revises the wrong one. A SAT solver instead learns which choice was wrong.

The formula has one variable for the order of each pair of overlapping operations. No three operations may
form a cycle. Each read must choose a write of its value, with no write of another value in between. A set is
modelled as one register per element. There are O(n · w²) clauses if w operations are concurrent.

Source: Biswas and Enea, "On the Complexity of Checking Transactional Consistency" (OOPSLA 2019). Their encoding has
no real-time constraints.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Iterator
from itertools import accumulate, combinations, count, islice
from typing import Any, Final

from outlast._internal.base.extras import missing
from outlast._internal.results.checkers.linearizable.models import UNKNOWN, WRITES, Call, Model, is_miss
from outlast._internal.results.checkers.linearizable.prepare import ObjectHistory, Rival, Span
from outlast._internal.results.checkers.linearizable.search import OPEN

_TRUE: Final = 1
_SLICE_CLAUSES: Final = 400_000
_SLICE_CONFLICTS: Final = 10_000
_CLAUSE_BYTES: Final = 80
_Registers = dict[Hashable, Hashable]


def solve(history: ObjectHistory) -> Rival | None:
    """Return a generator that decides one object's linearizability with a SAT solver, a slice of work at a time.

    The result is None if no solver is installed, or if an operation cannot be expressed as reads and writes.
    """
    if missing("transactions") is not None:
        return None
    model, spans = history.automaton.model, history.spans()
    elements = {span.call.value for span in spans if span.call.f == "add"}
    accesses = []
    for span in spans:
        access = _access(model, span.call, elements)
        if access is None:
            return None
        accesses.append(access)
    initial = {"multi-register": UNKNOWN, "set": False}.get(model.name, model.initial)
    return _Formula(spans, accesses, initial).solve()


def _access(model: Model, call: Call, elements: set[Hashable]) -> tuple[_Registers, _Registers] | None:
    """Return the register values that a call reads and those that it writes, or None if it has no such form."""
    value: Any = call.value
    if model.name == "multi-register":
        reads: _Registers = {}
        writes: _Registers = {}
        for f, key, item in value if isinstance(value, tuple) else ():
            if f in WRITES:
                writes[key] = item
            elif item is not None and item != (writes[key] if key in writes else reads.setdefault(key, item)):
                return None
        return reads, writes
    if model.name == "set":
        if call.f != "read":
            return {}, {value: call.f == "add"}
        return (
            ({each: each in value for each in elements | value}, {}) if isinstance(value, frozenset) else None
        )
    if call.f == "cas":
        return None if is_miss(call) else ({None: value[0]}, {None: value[1]})
    return ({None: value}, {}) if call.f == "read" else ({}, {None: value})


class _Formula:
    """The SAT formula for one object. Operations are numbered in order of invocation.

    Args:
        initial: The initial value of every register. UNKNOWN lets each register start with any single value.
    """

    def __init__(
        self, spans: list[Span], accesses: list[tuple[_Registers, _Registers]], initial: Hashable
    ) -> None:
        self._spans, self._accesses, self._initial = spans, accesses, initial
        begins = [span.begin for span in spans]
        # For each operation, the number of the first operation that began after its completion.
        self._after = [bisect_left(begins, span.end) for span in spans]
        # Variable 1 is _TRUE. Next comes one variable for each operation. If that variable is true, the operation's
        # reads must be explained. For an operation with an unknown outcome, true also means that the operation took
        # effect. The variables for the order of overlapping operations follow.
        widths = (after - op - 1 for op, after in enumerate(self._after))
        firsts = list(accumulate(widths, initial=len(spans) + 2))
        self._base = [first - op - 1 for op, first in enumerate(firsts)]
        self._fresh = count(firsts[-1])
        self._at_first: dict[Hashable, dict[Hashable, int]] = defaultdict(dict)

    def solve(self) -> Rival:
        """Build the formula and solve it, yielding the estimated memory use in bytes after each slice of work."""
        from pysat.solvers import Solver  # Imported late because it is an optional extra.

        with Solver("cadical153") as solver:
            solver.add_clause([_TRUE])
            size = 0
            for clauses in (self._no_cycles(), self._reads()):
                while batch := list(islice(clauses, _SLICE_CLAUSES)):
                    solver.append_formula(batch)
                    size += len(batch) * _CLAUSE_BYTES
                    if len(batch) == _SLICE_CLAUSES:
                        yield size
            acked = [
                op + 2 for op, span in enumerate(self._spans) if span.end < OPEN and self._accesses[op][0]
            ]
            while True:
                solver.conf_budget(_SLICE_CONFLICTS)
                answer = solver.solve_limited(assumptions=acked)
                if answer is not None:
                    return (
                        ()
                        if answer
                        else tuple(sorted(self._spans[each - 2].op for each in solver.get_core()))
                    )
                yield size

    def _before(self, first: int, then: int) -> int:
        if first > then:
            return -self._before(then, first)
        return self._base[first] + then if then < self._after[first] else _TRUE

    def _happened(self, op: int) -> int:
        return _TRUE if self._spans[op].end < OPEN else op + 2

    def _no_cycles(self) -> Iterator[list[int]]:
        after, base = self._after, self._base
        for a, end_a in enumerate(after):
            for b in range(a + 1, end_a):
                of_a, of_b, end_b = base[a], base[b], after[b]
                for c in range(b + 1, min(end_a, end_b)):
                    yield [-of_a - b, -of_b - c, of_a + c]
                    yield [of_a + b, of_b + c, -of_a - c]
                for c in range(end_b, end_a):
                    yield [-of_a - b, of_a + c]
                for c in range(end_a, end_b):
                    yield [of_a + b, of_b + c]

    def _reads(self) -> Iterator[list[int]]:
        after = self._after
        # For each register, the writes that have begun and are not known to be overwritten.
        writers: dict[Hashable, list[int]] = defaultdict(list)
        begun = 0
        for op, (reads, _) in enumerate(self._accesses):
            while begun < after[op]:
                for key in self._accesses[begun][1]:
                    writers[key].append(begun)
                begun += 1
            for key, value in reads.items():
                last = max((each for each in writers[key] if after[each] <= op), default=-1)
                writers[key] = [each for each in writers[key] if after[each] > last]
                near = [each for each in writers[key] if op != each < after[op]]
                yield from self._read(op, key, value, near, unwritten=last < 0)
        for values in self._at_first.values():
            yield from ([-a, -b] for a, b in combinations(values.values(), 2))

    def _read(
        self, op: int, key: Hashable, value: Hashable, writers: list[int], *, unwritten: bool
    ) -> Iterator[list[int]]:
        """Yield the clauses that require an operation to have read its value from one of the writers.

        If ``unwritten`` is set, the operation may instead have read the initial value, before any write.
        """
        others = {
            each: [-self._happened(each), self._before(op, each)]
            for each in writers
            if self._accesses[each][1][key] != value
        }
        sources = []
        for writer in writers:
            if writer not in others:
                sources.append(source := next(self._fresh))
                yield [-source, self._happened(writer)]
                yield [-source, self._before(writer, op)]
                yield from (
                    [-source, self._before(other, writer), *unseen] for other, unseen in others.items()
                )
        if unwritten and self._initial in (UNKNOWN, value):
            sources.append(source := next(self._fresh))
            yield [-source, self._at_first[key].setdefault(value, next(self._fresh))]
            yield from ([-source, *unseen] for unseen in others.values())
        yield [-op - 2, *sources]
