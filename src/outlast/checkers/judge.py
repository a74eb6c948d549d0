"""The front door: which checkers a model means, and their findings on a history, ours or anyone's."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast.checkers.base import Checker, Finding, Verdict, run_checker
from outlast.checkers.durability.writes import nothing_acknowledged
from outlast.checkers.models import MODEL_DEFINITIONS, STRICT, model_for, model_names
from outlast.checkers.transactions.consistency import LEVELS
from outlast.checkers.unjudgeable import unjudgeable
from outlast.clock import deadline_ns, seconds_until
from outlast.errors import ConfigError, HistoryError
from outlast.history.dropped import dropped_from
from outlast.history.history import JSON, History
from outlast.history.op import Outcome

DEFAULT_TIMEOUT_S: Final = 600.0
"""How long all checkers of a history may take together, when nothing else is said."""
_AFTER_FAILURE_S: Final = 3.0
"""How long a checker may search once another has settled the verdict."""
CONSISTENCIES: Final = tuple(reversed(LEVELS))
"""What ``--consistency`` takes, strongest first."""

if TYPE_CHECKING:
    MODELS: tuple[str, ...]
    INITIALS: tuple[str, ...]
else:

    def __getattr__(name):
        """Give ``MODELS``, the names of all models, and ``INITIALS``, of those with an initial value."""
        if name in ("MODELS", "INITIALS"):
            return model_names(with_initial=name == "INITIALS")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def checkers_for(
    history: History, model: str, consistency: str = STRICT, initial: JSON = None
) -> tuple[Checker, ...]:
    """Return the checkers that a model means, the cheapest first.

    initial: what registers and counters hold before the history begins, as in ``judge``.

    The models of one object (register, …, mutex) are judged by linearizability whatever the consistency,
    which is about transactions; for queue, counter and set a weaker one asks only for their invariants.
    Raises ConfigError for a name that is none of MODELS and CONSISTENCIES, and for an initial value that the
    model does not have.
    """
    if model not in MODEL_DEFINITIONS:
        raise ConfigError(
            f"unknown model {model}", key="model", hint=f"choose one of: {', '.join(model_names())}"
        )
    consistency = consistency.lower()  # PRAM is written in capitals elsewhere
    consistency = STRICT if consistency == "strong-serializable" else consistency  # Elle's name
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
    """Return the findings of a model's checkers on a history, those of the cheapest first.

    model: one of MODELS. consistency: one of CONSISTENCIES. deadline: monotonic ns, for all of them
    together; None gives them DEFAULT_TIMEOUT_S. Each checker has an equal share of what is left, so that none
    uses up the time of another. initial: what registers and counters hold before the history begins, None for
    nil, "" or 0. A checker that crashes or runs out of time or memory gives ``unknown``. A history in which
    nothing was acknowledged passes nothing: it is ``invalid``, as is one without client ops. An op that
    the model does not know gives ``unknown``. Raises ConfigError for an unknown name,
    HistoryError for values that the model cannot take.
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
