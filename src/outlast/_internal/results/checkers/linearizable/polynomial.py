"""Selects and runs a model's polynomial-time linearizability test, if it has one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from outlast._internal.results.checkers.linearizable.appends import appends
from outlast._internal.results.checkers.linearizable.chain import chain
from outlast._internal.results.checkers.linearizable.fifo import fifo
from outlast._internal.results.checkers.linearizable.intervals import Decision
from outlast._internal.results.checkers.linearizable.lifo import lifo
from outlast._internal.results.checkers.linearizable.models import MODELS, Model
from outlast._internal.results.checkers.linearizable.zones import zones
from outlast._internal.results.history.op import Ops, Outcome

TESTS: Final[dict[str, Callable[[Model, Ops], Decision]]] = {
    "register": zones,
    "cas-register": zones,
    "kv": appends,
    "queue": fifo,
    "stack": lifo,
    "set": chain,
}
"""The polynomial-time linearizability test for each model, by name.

If a test cannot decide whether an object's history is linearizable, the general, exponential search decides.
"""


def decide(model: Model, ops: Ops) -> Decision | None:
    """Run the model's test. Return None if the model has no test or no operation may have taken effect.

    Each test's module states its cost.

    Raises:
        HistoryError: The model does not accept a value.
    """
    known = MODELS.get(model.name)
    if model.name not in TESTS or known is None or known.step is not model.step:
        return None
    return TESTS[model.name](model, ops) if (ops.outcome != int(Outcome.FAIL)).any() else None
