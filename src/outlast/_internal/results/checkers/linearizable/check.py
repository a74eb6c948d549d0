"""The linearizability checker.

A history is linearizable if a single copy of the object could have run all acknowledged operations in some
order, with each taking effect between its invocation and its completion.

The polynomial-time tests in polynomial.py run first and decide as many objects as they can. The remaining
objects are searched round-robin, one slice of steps at a time, so that one hard key cannot hide an easy
violation on another. If a search makes slow progress, it alternates with a second algorithm, called its
rival, and the first answer wins. The worst case is exponential in the number of concurrent operations.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Hashable
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.linearizable.explain import explain, explain_answers
from outlast._internal.results.checkers.linearizable.intervals import Decision
from outlast._internal.results.checkers.linearizable.models import MODELS, Model
from outlast._internal.results.checkers.linearizable.pairs import search_pairs
from outlast._internal.results.checkers.linearizable.polynomial import decide
from outlast._internal.results.checkers.linearizable.prepare import (
    ObjectHistory,
    Rival,
    UnknownFunctionError,
    object_histories,
    refuse_unknown_functions,
)
from outlast._internal.results.checkers.linearizable.sat import solve
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER, NONE, Ops, Outcome

_SLICE_STEPS = 20_000
"""The number of search steps between checks of the deadline and of memory use. They take about 60 ms."""


_EXPLAINED_OPS = 20_000
"""The size limit, in operations, for the search that explains a violation.

After a polynomial-time test finds a violation, a short search tries to explain it better. The checker skips that
search if the object has more operations than this.
"""

_EXPLAIN_STEPS = 200
"""The base number of steps for the short search that explains a violation found by a polynomial-time test.

The search may take two further steps for each operation on the object.
"""

RIVALS: Final[dict[str, tuple[str, Callable[[ObjectHistory], Rival | None]]]] = {
    "queue": ("pairing enqueues with dequeues", search_pairs),
    **dict.fromkeys(("register", "cas-register", "multi-register", "set"), ("a SAT solver", solve)),
}
"""For each model, an alternative algorithm that runs in turns with the general search, until either has an answer.

Each entry holds the algorithm's name for messages, and a function that starts it.
"""

_HARD_STEPS = 5
"""How slow the general search must be before the alternative algorithm in ``RIVALS`` is started.

The alternative starts once the search has averaged this many steps for each operation that it has ordered.
"""


@dataclass(frozen=True, slots=True)
class Linearizable:
    """Checks that a history is linearizable.

    Attributes:
        model: The name of one of ``MODELS``. It is ignored if ``spec`` is set.
        memory_bytes_max: The memory limit for the caches of all searches together.
        initial: A hashable value that replaces the model's initial state, or None.
        spec: A custom model, or None.
    """

    model: str = "register"
    memory_bytes_max: int = 1 << 30
    initial: Hashable = None
    spec: Model | None = None

    @property
    def name(self) -> str:
        return "linearizable"

    def check(self, history: History, deadline: int) -> Finding:
        """Check a history. The verdict is ``unknown`` if the search runs out of time or memory.

        Raises HistoryError for values that the model rejects. A typical valid history takes about 2 µs per
        operation; the worst case is exponential in the number of concurrent operations. search.py cites the
        algorithm's sources.
        """
        with pause_gc():
            return self._check(history.ops, deadline)

    def _check(self, ops: Ops, deadline: int) -> Finding:
        try:
            model = self.spec or MODELS[self.model]
            if self.initial is not None:
                model = replace(model, initial=self.initial)
            if model.name == "queue" and "drain" in ops.f_names:
                # A drain is many dequeues in one operation, which the queue model cannot express. Check only the
                # history before the first drain; ``TotalQueue`` checks the rest.
                ops = ops.until(int(ops.invoke_pos[ops.f_is("drain")].min(initial=NEVER)))
            refuse_unknown_functions(model, ops)
            decision = decide(model, ops)
            if decision is not None and decision.violation is not None:
                return self._failed(_violated(model, ops, decision, deadline))
            left = None if decision is None else ~decision.decided
            objects = object_histories(model, ops, left) if left is None or left.any() else []
        except UnknownFunctionError as error:
            return Finding(self.name, Verdict.UNKNOWN, str(error))
        races = [_Race(each) for each in objects]
        outcome = _search(races, deadline, self.memory_bytes_max)
        steps = sum(each.search.steps for each in objects)
        if outcome is None:
            return Finding(self.name, Verdict.PASS, _passed(ops, decision, races))
        race, reason = outcome
        culprit = race.history
        if race.unexplained:
            return self._failed(explain_answers(culprit, ops, race.unexplained, race.winner))
        if reason is None:
            return self._failed(explain(culprit, ops, deadline))
        low = culprit.search.placed
        unfinished = f"object {culprit.key}" if culprit.key is not None else "the object"
        return Finding(
            self.name,
            Verdict.UNKNOWN,
            f"{reason} after {steps:,} configurations, with {low:,} of the {len(culprit.ops):,} operations on "
            f"{unfinished} ordered; no violation found so far",
            evidence=(
                Evidence(
                    f"{reason} before the search finished",
                    details={"configurations": steps, "object": culprit.key, "linearized": low},
                ),
            ),
        )

    def _failed(self, evidence: Evidence) -> Finding:
        anomalies = {"not-linearizable": 1}
        return Finding(self.name, Verdict.FAIL, evidence.message, anomalies=anomalies, evidence=(evidence,))


def _passed(ops: Ops, decision: Decision | None, races: list[_Race]) -> str:
    if not len(ops):
        return (
            "no operations before the first drain"
            if "drain" in ops.f_names
            else "no client operations to check"
        )
    acked = ops.outcome_is(Outcome.OK)
    count = len(races)
    how = []
    if decision is not None and decision.decided.any():
        count += len(np.unique(ops.key[decision.decided]))
        how.append(f"verified by {decision.test}")
    how += {f"verified by {race.winner}" for race in races if race.winner}
    if races or not how:
        how.append(f"{sum(race.history.search.steps for race in races)} configurations searched")
    return (
        f"linearizable: {plural(int(acked.sum()), 'acknowledged operation')} on {plural(count, 'object')}, "
        f"{', '.join(how)}"
    )


def _violated(model: Model, ops: Ops, decision: Decision, deadline: int) -> Evidence:
    """Return the evidence for a violation that one of the polynomial-time tests found.

    If a short search finds a violation too, the evidence starts with the search's explanation.
    """
    found = decision.violation
    assert found is not None
    code = int(ops.key[found.op])
    key = None if code == NONE else ops.key_name(code)
    where = f"{model.name} {key}: " if key is not None else ""
    details: dict[str, JSON] = {"object": key, "test": decision.test}
    of_key = ops.key == code
    if np.count_nonzero(of_key) <= _EXPLAINED_OPS:
        (culprit,) = object_histories(model, ops, of_key)
        if culprit.search.run(2 * len(culprit.ops) + _EXPLAIN_STEPS) is False:
            searched = explain(culprit, ops, deadline)
            return replace(
                searched,
                message=f"{searched.message}; {found.message}",
                details={**details, **searched.details},
            )
    return Evidence(f"{where}{found.message}", ops=(found.op, *found.others), details=details)


@dataclass(slots=True)
class _Race:
    """Checks one object with two algorithms in turns: the general search, and an alternative called the *rival*.

    Attributes:
        winner: The rival's name if it answered first, or else "".
        unexplained: If the rival found a violation, the operations whose results no single order explains.
        rival_bytes: The memory that the rival uses.
    """

    history: ObjectHistory
    winner: str = ""
    unexplained: tuple[int, ...] = ()
    rival_bytes: int = 0
    _rival: Rival | None = None
    _rival_asked: bool = False
    _lead_s: float = 0.0
    """How much more CPU time the search has used than the rival algorithm.

    The rival is paused while this is negative.
    """

    def run(self) -> bool | None:
        """Run the general search for ``_SLICE_STEPS`` steps, then give the alternative algorithm a turn if one is due.

        Return whether the object is linearizable, or None if undecided.
        """
        search, model = self.history.search, self.history.automaton.model
        began_s = time.thread_time()
        verdict = search.run(_SLICE_STEPS)
        searched_s = time.thread_time()
        self._lead_s += searched_s - began_s
        if verdict is not None or model.name not in RIVALS or model.step is not MODELS[model.name].step:
            return verdict
        name, start = RIVALS[model.name]
        if not self._rival_asked and search.steps >= _HARD_STEPS * search.placed:
            self._rival, self._rival_asked = start(self.history), True
        if self._rival is None or self._lead_s < 0:
            return None
        try:
            self.rival_bytes = next(self._rival)
        except StopIteration as end:
            self.winner, self.unexplained = name, end.value
            return not self.unexplained
        self._lead_s -= time.thread_time() - searched_s
        return None

    def drop_rival(self) -> None:
        """Stop the alternative algorithm and free its memory. The general search is not affected."""
        self._rival, self.rival_bytes = None, 0


def _search(races: list[_Race], deadline: int, memory_bytes_max: int) -> tuple[_Race, str | None] | None:
    """Search all objects round-robin, and return None if all are linearizable.

    Otherwise return (race, None) for an object that is not linearizable, or (race, reason) for one that is
    still undecided when time or memory runs out.
    """
    waiting = deque(races)
    while waiting:
        current = waiting.popleft()
        verdict, search = current.run(), current.history.search
        if verdict is False:
            return current, None
        if verdict is None:
            waiting.append(current)
            held = current.history.automaton.memory_bytes  # all objects share one automaton, so count it once
            held += sum(race.history.search.memory_bytes for race in waiting)
            if held > memory_bytes_max:
                return current, f"the memory limit of {memory_bytes_max >> 20} MiB was reached"
            if held + sum(race.rival_bytes for race in waiting) > memory_bytes_max:
                current.drop_rival()
        else:
            current.drop_rival()
            for cache in (search.seen, search.seen_using, search.stack):
                cache.clear()
        if time.monotonic_ns() > deadline and waiting:
            return waiting[-1], "the check timed out"
    return None
