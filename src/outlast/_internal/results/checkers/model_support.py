"""Decides whether a consistency model can check a history at all.

The model must support every operation, and no relevant operation may have been dropped when the history file was
parsed.
"""

from __future__ import annotations

import re
from typing import Final

import numpy as np

from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.models import ModelDefinition, model_for
from outlast._internal.results.checkers.values import any_of
from outlast._internal.results.history.dropped import Dropped, dropped_from
from outlast._internal.results.history.op import Ops, Outcome

_MICRO_OPS: Final = re.compile(r'\[\s*\[\s*":?(?:r|w|read|write|append)"')


def unjudgeable(ops: Ops, model: str) -> tuple[Verdict, str] | None:
    """Return a verdict and a reason if the model cannot check these operations, or else None. O(n).

    An unsupported operation may have had any effect, so neither ``pass`` nor ``fail`` could be proved.
    """
    definition = model_for(model, ops)
    known, dropped = definition.functions, dropped_from(ops)
    if not len(ops):
        why = "the history is empty" if dropped is None else f"{dropped}{_advice(dropped)}"
        return Verdict.INVALID, f"no client operations: {why}"
    if dropped is not None and (missed := dropped.acknowledged & (known | set(ops.f_names))):
        return (
            Verdict.UNKNOWN,
            f"{dropped}, including a successful :{min(missed)}{_advice(dropped)}",
        )
    if (index := _first_unknown(ops, definition)) is not None:
        return (
            Verdict.UNKNOWN,
            f"op {index} calls :{ops.f_names[ops.f[index]]}, but the {definition.name} model supports only "
            f"{', '.join(sorted(known))}; choose another model with --model, or remove such operations",
        )
    return None


def _advice(dropped: Dropped) -> str:
    return "; use an integer as the :process of each client" if dropped.acknowledged else ""


def _first_unknown(ops: Ops, model: ModelDefinition) -> int | None:
    """Return the index of the first operation that may have taken effect and that the model does not support."""
    strange = ~any_of(ops, tuple(model.functions)) & ~ops.outcome_is(Outcome.FAIL)
    texts = ops.payload if model.micro_ops else None
    indices: list[int] = np.flatnonzero(strange).tolist()
    return next((index for index in indices if not (texts and _MICRO_OPS.match(texts[index] or ""))), None)
