"""Whether a model can judge a history at all: it knows every op, and the reader has dropped none that matters."""

from __future__ import annotations

import re
from typing import Final

import numpy as np

from outlast.checkers.base import Verdict
from outlast.checkers.etcd_model import ETCD
from outlast.checkers.linearizable.models import MODELS as LINEARIZABLE_MODELS
from outlast.checkers.logs.kafka import FUNCTIONS as KAFKA_FUNCTIONS
from outlast.checkers.values import any_of
from outlast.history.dropped import Dropped, dropped_from
from outlast.history.op import Ops, Outcome

_READ_WRITE: Final = frozenset({"read", "write"})
_TRANSACTIONAL: Final = ("list-append", "rw-register", "long-fork")
_FUNCTIONS: Final[dict[str, frozenset[str]]] = {
    **{name: model.functions for name, model in LINEARIZABLE_MODELS.items()},
    **dict.fromkeys(_TRANSACTIONAL, _READ_WRITE | {"txn"}),
    **dict.fromkeys(("sessions", "comments", "sequential"), _READ_WRITE),
    "queue": frozenset({"enqueue", "dequeue", "drain"}),
    "bank": frozenset({"read", "transfer"}),
    "log": frozenset({"append", "read"}),
    "unique-ids": frozenset({"generate"}),
    "kafka": KAFKA_FUNCTIONS | {"txn", "assign", "subscribe", "crash", "debug-topic-partitions"},
    "etcd": ETCD.functions,
}
"""The functions that each model knows."""
_MICRO_OPS: Final = re.compile(r'\[\s*\[\s*":?(?:r|w|read|write|append)"')


def unjudgeable(ops: Ops, model: str) -> tuple[Verdict, str] | None:
    """Return the verdict and its reason if the model cannot judge these ops, else None. O(n).

    An op that was not understood may have done anything, so neither ``pass`` nor ``fail`` would be proved.
    """
    if model == "queue" and KAFKA_FUNCTIONS & set(ops.f_names):  # Jepsen calls that a queue too
        model = "kafka"
    known, dropped = _FUNCTIONS[model], dropped_from(ops)
    if not len(ops):
        why = "the history is empty" if dropped is None else f"{dropped}{_advice(dropped)}"
        return Verdict.INVALID, f"no client operations: {why}"
    if dropped is not None and (missed := dropped.acknowledged & (known | set(ops.f_names))):
        return (
            Verdict.UNKNOWN,
            f"{dropped}, among them a successful :{min(missed)}{_advice(dropped)}",
        )
    if (index := _first_unknown(ops, model)) is not None:
        return (
            Verdict.UNKNOWN,
            f"op {index} calls :{ops.f_names[ops.f[index]]}, which the model {model} does not have "
            f"(it has {', '.join(sorted(known))}); choose another with --model, or remove such ops",
        )
    return None


def _advice(dropped: Dropped) -> str:
    return "; give each client an integer as its :process" if dropped.acknowledged else ""


def _first_unknown(ops: Ops, model: str) -> int | None:
    """Return the first op that may have happened and that the model does not know."""
    strange = ~any_of(ops, tuple(_FUNCTIONS[model])) & ~ops.outcome_is(Outcome.FAIL)
    # As in Elle, a list of micro-operations is a transaction whatever its function is called.
    texts = ops.payload if model in _TRANSACTIONAL else None
    indices: list[int] = np.flatnonzero(strange).tolist()
    return next((index for index in indices if not (texts and _MICRO_OPS.match(texts[index] or ""))), None)
