"""Selects the checkers for a data model, such as register or queue, and runs them on a history.

The history may have been recorded by Outlast or by another tool.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast._internal.base.clock import deadline_ns, seconds_until
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HistoryError
from outlast._internal.results.checkers.base import Checker, Finding, Verdict, run_checker
from outlast._internal.results.checkers.durability.writes import nothing_acknowledged
from outlast._internal.results.checkers.model_support import unjudgeable
from outlast._internal.results.checkers.models import MODEL_DEFINITIONS, STRICT, model_for, model_names
from outlast._internal.results.checkers.transactions.consistency import LEVELS
from outlast._internal.results.history.dropped import dropped_from
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome

DEFAULT_TIMEOUT_S: Final = 600.0
"""The default time limit for all checkers of a history together."""
_AFTER_FAILURE_S: Final = 3.0
"""The time limit for each remaining checker once another checker has found a violation."""
CONSISTENCIES: Final = tuple(reversed(LEVELS))
"""The levels that ``--consistency`` accepts, roughly from strongest to weakest."""

if TYPE_CHECKING:
    MODELS: tuple[str, ...]
    INITIALS: tuple[str, ...]
else:

    def __getattr__(name):
        """Compute ``MODELS`` (all model names) and ``INITIALS`` (the models that take an initial value) lazily."""
        if name in ("MODELS", "INITIALS"):
            return model_names(with_initial=name == "INITIALS")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def checkers_for(
    history: History, model: str, consistency: str = STRICT, initial: JSON = None
) -> tuple[Checker, ...]:
    """Return the checkers for a model, cheapest first.

    The consistency level describes transactions. Single-object models such as register and mutex ignore the level,
    and are always checked for linearizability. If the level is below strict serializability, the queue, counter and
    set models are checked only for their invariants.

    Args:
        initial: The value of registers and counters before the history begins, as in ``judge``.

    Raises:
        ConfigError: The model or the level is unknown, or the model does not accept this initial value.
    """
    if model not in MODEL_DEFINITIONS:
        raise ConfigError(
            f"unknown model {model}", key="model", hint=f"choose one of: {', '.join(model_names())}"
        )
    consistency = consistency.lower()  # users may write "PRAM" in capitals
    # "strong-serializable" is the name that Jepsen's checker Elle uses for strict serializability.
    consistency = STRICT if consistency == "strong-serializable" else consistency
    if consistency not in LEVELS:
        raise ConfigError(
            f"unknown consistency level {consistency}",
            key="consistency",
            hint=f"choose one of: {', '.join(CONSISTENCIES)}",
        )
    asked = MODEL_DEFINITIONS[model]
    if initial is not None and not asked.has_initial:
        hint = f"remove --initial, or use one of these models: {', '.join(model_names(with_initial=True))}"
        raise ConfigError(f"the {model} model has no initial value", key="initial", hint=hint)
    if asked.initial_count and initial is not None and type(initial) is not int:
        reason = f"the initial value of a {model} must be {asked.initial_count}, got {initial!r}"
        raise ConfigError(reason, key="initial", hint="pass an integer, for example --initial 100")
    return model_for(model, history.ops).make(consistency, initial)


def judge(
    history: History,
    model: str,
    consistency: str = STRICT,
    deadline: int | None = None,
    *,
    initial: JSON = None,
) -> tuple[Finding, ...]:
    """Run a model's checkers on a history, cheapest first, and return their findings.

    A checker that crashes or runs out of time or memory reports ``unknown``. So does every checker if the
    history has an operation that the model does not support. A history without client operations is
    ``invalid``, and if no operation was acknowledged, every ``pass`` becomes ``invalid``.

    Args:
        model: One of ``MODELS``.
        consistency: One of ``CONSISTENCIES``.
        deadline: The deadline for all checkers together, in monotonic nanoseconds. None means
            ``DEFAULT_TIMEOUT_S`` from now. Each checker gets an equal share of the remaining time, so that a slow
            checker cannot starve the others.
        initial: The value of registers and counters before the history begins. None selects the model's
            default: nil, "" or 0.

    Raises:
        ConfigError: The model, the level or the initial value is invalid.
        HistoryError: The history has values that the model does not accept.
    """
    deadline = deadline_ns(DEFAULT_TIMEOUT_S) if deadline is None else deadline
    checkers = checkers_for(history, model, consistency, initial)
    ops = history.ops
    if (objection := unjudgeable(ops, model)) is not None:
        return tuple(Finding(checker.name, *objection) for checker in checkers)
    findings: list[Finding] = []
    for place, checker in enumerate(checkers):
        share_s = seconds_until(deadline) / (len(checkers) - place)
        if any(finding.verdict is Verdict.FAIL for finding in findings):
            share_s = min(share_s, _AFTER_FAILURE_S)
        findings.append(run_checker(checker, history, share_s, passing=(HistoryError,)))
    if not ops.outcome_is(Outcome.OK).any():
        findings = [
            nothing_acknowledged(each.name) if each.verdict is Verdict.PASS else each for each in findings
        ]
    if (dropped := dropped_from(ops)) is not None:
        findings = [replace(each, summary=f"{each.summary}; {dropped}") for each in findings]
    return tuple(findings)
