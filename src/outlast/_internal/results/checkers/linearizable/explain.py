"""Explains why an object is not linearizable: shows the longest linearizable prefix and the operation that fails."""

from __future__ import annotations

import bisect
import time

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence
from outlast._internal.results.checkers.linearizable.models import UNKNOWN, Call
from outlast._internal.results.checkers.linearizable.prepare import ObjectHistory, crashed_classes
from outlast._internal.results.checkers.linearizable.search import OPEN, Search
from outlast._internal.results.checkers.values import place_of
from outlast._internal.results.history.op import Ops
from outlast._internal.results.history.values import written

_SHOWN_OPS = 8
_PREFIX_STEPS = 100_000


def explain(culprit: ObjectHistory, ops: Ops, deadline: int) -> Evidence:
    """Return the evidence for an object whose search found no linearization.

    The evidence names the operation at which the search got stuck: no order that it tried got past that operation's
    completion. It gives the object's possible states at that point, and the operations that were then in flight. It
    also shows the last steps of one valid order of the operations that completed earlier. Source: Knossos'
    analysis, :final-paths.
    """
    search = culprit.search
    blocked = search.returned.index(search.furthest) if search.furthest != OPEN else len(culprit.ops) - 1
    number = culprit.ops[blocked]
    automaton = culprit.automaton
    show = automaton.model.show
    states = sorted({show(automaton.states[code]) for code in search.furthest_states})
    returned = sum(1 for position in search.returned[:-1] if position < search.furthest)
    open_with = [
        culprit.ops[index]
        for index in range(len(culprit.ops))
        if search.invoked[index] < search.furthest < search.returned[index]
    ]
    tail = _prefix_linearization(culprit, deadline)[-_SHOWN_OPS:]
    where = f"{automaton.model.name} {culprit.key}: " if culprit.key is not None else ""
    left = " or ".join(states[:4]) + (" or …" if len(states) > 4 else "")
    did = describe(ops, number, automaton.calls[search.calls[blocked]])
    message = (
        f"{where}op {number} cannot be linearized: {did}, but after {plural(returned, 'earlier operation')} "
        f"the state must be {left}"
    )
    return Evidence(
        message,
        ops=(number, *open_with[:_SHOWN_OPS]),
        details={
            "object": culprit.key,
            "op": number,
            "linearizable_prefix_ops": returned,
            "states": list(states[:_SHOWN_OPS]),
            "concurrent_ops": list(open_with[:_SHOWN_OPS]),
            "last_linearized": [describe(ops, op, automaton.calls[call]) for op, call in tail],
            "configurations": search.steps,
        },
    )


def explain_answers(culprit: ObjectHistory, ops: Ops, unexplained: tuple[int, ...], method: str) -> Evidence:
    """Return the evidence for a violation that a specialised algorithm found before the general search did.

    Args:
        unexplained: The operations that no order explains, according to that algorithm.
        method: The algorithm's name.
    """
    calls = {span.op: span.call for span in culprit.spans()}
    shown = unexplained[-_SHOWN_OPS:]
    listed = ", ".join(f"op {op} ({describe(ops, op, calls[op])})" for op in shown)
    more = (
        f" together with {plural(len(unexplained) - len(shown), 'earlier operation')}"
        if shown != unexplained
        else ""
    )
    where = f"{culprit.automaton.model.name} {culprit.key}: " if culprit.key is not None else ""
    return Evidence(
        f"{where}no order of the operations explains {listed}{more} (found by {method})",
        ops=shown,
        details={"object": culprit.key, "test": method},
    )


def _prefix_linearization(culprit: ObjectHistory, deadline: int) -> list[tuple[int, int]]:
    """Return one linearization of the operations that completed before the search's dead end.

    Each item is (history index, call code). The list is empty if none is found within the step budget and the
    deadline.
    """
    search = culprit.search
    end = bisect.bisect_left(search.invoked, search.furthest, hi=len(culprit.ops))
    must = [i for i in range(end) if search.returned[i] < search.furthest]
    may = [
        i for i in range(end) if search.returned[i] >= search.furthest and search.calls[i] >= search.n_pure
    ]
    crashed = [
        (kind.call, at, op) for kind in search.crashed for at, op in zip(kind.invoked, kind.ops, strict=True)
    ]
    again = Search(
        invoked=[search.invoked[i] for i in must],
        returned=[search.returned[i] for i in must],
        calls=[search.calls[i] for i in must],
        n_pure=search.n_pure,
        crashed=crashed_classes(
            [*crashed, *((search.calls[i], search.invoked[i], culprit.ops[i]) for i in may)]
        ),
        rows=search.rows,
        targets=search.targets,
        order=search.order,
    )
    linearizable = None
    for _ in range(20):
        linearizable = again.run(_PREFIX_STEPS)
        if linearizable is not None or time.monotonic_ns() > deadline:
            break
    if not linearizable:
        return []
    call_of = {op: search.calls[i] for i, op in enumerate(culprit.ops)}
    call_of.update((op, call) for call, _, op in crashed)
    numbers = [culprit.ops[must[each]] if each >= 0 else -1 - each for each in again.linearization()]
    return [(op, call_of[op]) for op in numbers]


def describe(ops: Ops, number: int, call: Call) -> str:
    """Describe an operation for a message, such as ``process 3 read 4 at pg-node-2``."""
    value = call.value
    if isinstance(value, tuple) and call.f == "cas":
        expected = written(value[0])
        did = f"cas {expected} to {written(value[1])}" if len(value) == 2 else f"failed a cas from {expected}"
    else:
        did = call.f if value == UNKNOWN else f"{call.f} {written(value)}"
    place = place_of(ops, number)
    return f"process {ops.process_name(number)} {did}" + (f" at {place}" if place else "")
