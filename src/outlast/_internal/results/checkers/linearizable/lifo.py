"""Decides whether a stack is linearizable if each element is pushed only once. This case needs no search.

An element whose push and pop overlap can be pushed and popped at the same instant, so it affects no other
element. Each remaining element has an interval in which it is certainly on the stack, and elements whose
intervals overlap form a pile. One element of each pile must be at the bottom: its push began before any other
push completed, and its pop completed after every other pop began. Any element that qualifies can be chosen,
because the others can move up. The test removes that element and checks the rest of the pile in the same way. A
pop may return "empty" only at a moment when no element is certainly on the stack.

An operation has *crashed* if its outcome is unknown. A crashed push whose element was never popped can be
ignored. The test assumes that crashed pops removed elements that were never seen again, and starts with the elements
that block another operation earliest. That assumption may be wrong. If a violation remains on a stack with crashed
pops, the general search therefore decides that stack.

Each level of nesting takes one pass over its pile, so the worst case is O(n²). The test gives up after
``_WORK_MAX`` steps.

Source: Bouajjani, Emmi, Enea and Hamza, "On reducing linearizability to state reachability" (ICALP 2015), on
stacks. Removing the bottom element is Outlast's addition.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

import numpy as np

from outlast._internal.results.checkers.linearizable.element_lifetimes import ElementLifetimes, next_free
from outlast._internal.results.checkers.linearizable.intervals import Decision, Violation, intervals
from outlast._internal.results.checkers.linearizable.models import Model
from outlast._internal.results.history.op import I64, Ops

_TEST: Final = "ordering the uniquely pushed elements"
_WORK_MAX: Final = 300_000_000
"""The number of element visits after which the test gives up. That many visits take about 5 s.

A stack that is as deep as the history is long needs a quadratic number of visits.
"""


def lifo(model: Model, ops: Ops) -> Decision:
    """Decide linearizability for each stack whose elements were pushed only once.

    A stack may be left undecided if it held nil, is too deep, or has pops with an unknown outcome.
    """
    stays = ElementLifetimes.of(ops, intervals(model, ops), "push", "pop")
    if isinstance(stays, Violation):
        return Decision(_TEST, np.zeros(len(ops), dtype=np.bool_), stays)
    crashed = {key: _before_empties(stays, key) for key in np.unique(stays.ops.key[stays.crashed]).tolist()}
    for key, violation in (*_never_empty(stays), *_without_bottom(stays, crashed)):
        if violation is not None and key not in crashed:
            return Decision(*stays.decision(_TEST, ops, violation))
        stays.undecided[key] = True
    return Decision(*stays.decision(_TEST, ops, None))


def _before_empties(stays: ElementLifetimes, key: int) -> list[int]:
    """Use a stack's crashed pops, whose outcome is unknown, to explain why a later pop returned "empty".

    If an element was pushed before the "empty" result and no pop returned it, assume that a crashed pop removed it.
    The earliest pops are assigned first. This updates ``stays.out_begin``, and returns the invocation times of the
    crashed pops that remain unassigned.
    """
    ops = stays.ops
    pops = np.sort(ops.begin[stays.crashed[ops.key[stays.crashed] == key]])
    missing = np.flatnonzero((ops.key[stays.into] == key) & (stays.out < 0))
    empties = stays.empties[ops.key[stays.empties] == key]
    empties = empties[np.argsort(ops.begin[empties])]
    ends = np.append(np.minimum.accumulate(ops.end[empties][::-1])[::-1], ops.last[key])
    due = ends[np.searchsorted(ops.begin[empties], stays.into_end[missing])]
    first = missing[np.argsort(due, kind="stable")][: min(len(pops), np.count_nonzero(due < ops.last[key]))]
    stays.out_begin[first] = pops[: len(first)]
    return pops[len(first) :].tolist()  # type: ignore[no-any-return]


_Found = Iterator[tuple[int, Violation | None]]
"""Pairs of a stack's number and its violation. The violation is None if the test gave up on that stack."""


def _never_empty(stays: ElementLifetimes) -> _Found:
    """Yield a violation for each pop that returned "empty" while some element was certainly on the stack."""
    free = next_free(stays.covered(np.ones(len(stays.into), dtype=np.bool_)) == 0)
    begin, end = stays.ops.begin[stays.empties], stays.ops.end[stays.empties]
    for place in stays.empties[free[begin] >= end].tolist():
        yield int(stays.ops.key[place]), stays.not_empty(place, "stack")


def _without_bottom(stays: ElementLifetimes, pops: dict[int, list[int]]) -> _Found:
    """Yield a violation for each pile (a group of overlapping elements) in which no element can be at the bottom.

    Args:
        pops: For each stack, the invocation times of the pops with an unknown outcome that are not yet assumed to
            have removed an element.
    """
    begin, end = stays.into_begin, stays.into_end
    out_begin, out_end = stays.out_begin, stays.out_end + (stays.out < 0)
    lasting = np.flatnonzero(end < out_begin)
    waiting = [lasting[np.argsort(end[lasting])]]
    work = 0
    while waiting:
        elements = waiting.pop()
        work += len(elements)
        if work > _WORK_MAX:
            yield from ((int(key), None) for key in np.unique(stays.ops.key[stays.into[elements]]))
            continue
        reach = np.maximum.accumulate(out_begin[elements])
        cuts = [0, *(np.flatnonzero(end[elements][1:] > reach[:-1]) + 1).tolist(), len(elements)]
        for low, high in pairwise(cuts):
            if high - low < 2:
                continue
            pile = elements[low:high]
            bottom = (begin[pile] < end[pile[0]]) & (out_end[pile] > reach[high - 1])
            key = int(stays.ops.key[stays.into[pile[0]]])
            if not bottom.any():
                # The pile's first element may be buried under elements that were never popped. Assume that pops with
                # an unknown outcome removed those elements, and try again.
                missing = pile[out_begin[pile] == stays.ops.last[key]]
                spare = pops.get(key, [])
                count = min(
                    max(1, np.searchsorted(end[missing], out_begin[pile[0]])), len(missing), len(spare)
                )
                if not count:
                    yield key, _crossed(stays, pile)
                    continue
                out_begin[missing[:count]] = spare[:count]
                del spare[:count]
                waiting.append(pile[end[pile] < out_begin[pile]])
            elif high - low - np.count_nonzero(bottom) > 1:
                waiting.append(pile[~bottom])


def _crossed(stays: ElementLifetimes, pile: I64) -> Violation:
    ops = stays.ops
    first, last = int(pile[0]), int(pile[np.argmax(stays.out_begin[pile])])
    bottom, other = (ops.values.name(int(ops.value[stays.into[each]])) for each in (first, last))
    involved = [int(ops.op[stays.into[each]]) for each in (first, last)]
    involved += [int(ops.op[stays.out[each]]) for each in (first, last) if stays.out[each] >= 0]
    return Violation(
        f"{len(pile)} overlapping elements violate stack order: the first, {bottom}, was popped before the last, "
        f"{other}, and none of them can have been at the bottom of the stack",
        involved[-1],
        tuple(involved[:-1]),
    )
