"""Stacks in which each element is pushed once: no search.

An element whose push and pop overlap can be pushed and popped at one moment, and disturbs nobody. Of the others, those
whose stays touch lie on each other, and one of them at the bottom: its push began before any other had surely gone in,
and its pop ended after any other had begun to be surely out. Whichever can be the bottom may be it, for the others can
move up; without it the rest is judged likewise. The stack was empty where no element was surely there.

A crashed push whose element never came out may be left out. Crashed pops are taken to have removed what never came out
and was in the way first. Where that leaves a violation, they may have removed something else, and the search decides.

Source: Bouajjani, Emmi, Enea and Hamza, "On reducing linearizability to state reachability" (ICALP 2015), on stacks;
taking the bottom away is ours.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

import numpy as np

from outlast.checkers.linearizable.intervals import Decision, Violation, intervals
from outlast.checkers.linearizable.models import Model
from outlast.checkers.linearizable.stays import Stays, next_free
from outlast.history.op import I64, Ops

_TEST: Final = "ordering the uniquely pushed elements"
_WORK_MAX: Final = 300_000_000
"""Elements looked at, about 5 s: a stack as deep as the history is long is looked at again for each of them."""


def lifo(model: Model, ops: Ops) -> Decision:
    """Judge stacks. Decides those whose elements were each pushed once, where no crashed pop may have mattered."""
    stays = Stays.of(ops, intervals(model, ops), "push", "pop")
    if isinstance(stays, Violation):
        return Decision(_TEST, np.zeros(len(ops), dtype=np.bool_), stays)
    crashed = {key: _before_empties(stays, key) for key in np.unique(stays.ops.key[stays.crashed]).tolist()}
    for key, violation in (*_never_empty(stays), *_without_bottom(stays, crashed)):
        if violation is not None and key not in crashed:
            return Decision(*stays.decision(_TEST, ops, violation))
        stays.undecided[key] = True
    return Decision(*stays.decision(_TEST, ops, None))


def _before_empties(stays: Stays, key: int) -> list[int]:
    """Let an object's crashed pops, the earliest first, take out what never came out before the stack was seen empty.
    Return where those that are left began."""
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
"""Objects, and what is wrong there; None where the test gave up."""


def _never_empty(stays: Stays) -> _Found:
    """Yield answers of "empty" while something was surely there."""
    free = next_free(stays.covered(np.ones(len(stays.into), dtype=np.bool_)) == 0)
    begin, end = stays.ops.begin[stays.empties], stays.ops.end[stays.empties]
    for place in stays.empties[free[begin] >= end].tolist():
        yield int(stays.ops.key[place]), stays.not_empty(place, "stack")


def _without_bottom(stays: Stays, pops: dict[int, list[int]]) -> _Found:
    """Yield elements that lie on each other, and none of them can be the bottom. pops: by object, where crashed ones
    began that have taken nothing yet."""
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
                # What never came out lies on the first, which did.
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


def _crossed(stays: Stays, pile: I64) -> Violation:
    ops = stays.ops
    first, last = int(pile[0]), int(pile[np.argmax(stays.out_begin[pile])])
    one, other = (ops.values.name(int(ops.value[stays.into[each]])) for each in (first, last))
    involved = [int(ops.op[stays.into[each]]) for each in (first, last)]
    involved += [int(ops.op[stays.out[each]]) for each in (first, last) if stays.out[each] >= 0]
    return Violation(
        f"{len(pile)} overlapping elements violate stack order: the first, {one}, was popped before the last, "
        f"{other}, and none of them can have been at the bottom of the stack",
        involved[-1],
        tuple(involved[:-1]),
    )
