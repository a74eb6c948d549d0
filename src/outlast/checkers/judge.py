"""The front door: which checkers a model means, and their findings on a history, ours or anyone's."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from outlast.checkers.base import Checker, Finding, Verdict, run_checker
from outlast.checkers.consistency.counter import CounterBounds
from outlast.checkers.consistency.sessions import SessionGuarantees
from outlast.checkers.consistency.set_full import SetFull
from outlast.checkers.consistency.unique_ids import UniqueIds
from outlast.checkers.consistency.visible_in_order import Comments, Sequential
from outlast.checkers.durability.writes import nothing_acknowledged
from outlast.checkers.etcd_model import ETCD
from outlast.checkers.linearizable.check import Linearizable
from outlast.checkers.linearizable.models import MODELS as LINEARIZABLE_MODELS
from outlast.checkers.logs.kafka import FUNCTIONS as KAFKA_FUNCTIONS
from outlast.checkers.logs.kafka import KafkaQueue
from outlast.checkers.logs.log import Log
from outlast.checkers.logs.total_queue import TotalQueue
from outlast.checkers.transactions.bank import Bank
from outlast.checkers.transactions.check import ListAppend, RwRegister
from outlast.checkers.transactions.consistency import LEVELS
from outlast.checkers.transactions.long_fork import LongFork
from outlast.checkers.unjudgeable import unjudgeable
from outlast.clock import deadline_ns, seconds_until
from outlast.errors import ConfigError, HistoryError
from outlast.history.dropped import dropped_from
from outlast.history.history import JSON, History
from outlast.history.op import Outcome
from outlast.history.values import freeze

STRICT: Final = "strict-serializable"
DEFAULT_TIMEOUT_S: Final = 600.0
"""How long all checkers of a history may take together, when nothing else is said."""
_AFTER_FAILURE_S: Final = 3.0
"""How long a checker may search once another has settled the verdict."""
CONSISTENCIES: Final = tuple(reversed(LEVELS))
"""What ``--consistency`` takes, strongest first."""


def _queue(history: History, strict: bool) -> tuple[Checker, ...]:
    if KAFKA_FUNCTIONS & set(history.ops.f_names):  # Jepsen calls that a queue too
        return (KafkaQueue(),)
    balance = TotalQueue(linearizable=strict)
    return (balance, Linearizable("queue")) if strict else (balance,)


_CHECKERS: Final[dict[str, Callable[[History, bool], tuple[Checker, ...]]]] = {
    "queue": _queue,
    "counter": lambda _, strict: (CounterBounds(), Linearizable("counter")) if strict else (CounterBounds(),),
    "set": lambda _, strict: (
        (SetFull(linearizable=True), Linearizable("set")) if strict else (SetFull(linearizable=False),)
    ),
    "bank": lambda _, __: (Bank(),),
    "log": lambda _, strict: (Log(linearizable=strict),),
    "long-fork": lambda _, __: (LongFork(),),
    "sessions": lambda _, __: (SessionGuarantees(),),
    "unique-ids": lambda _, __: (UniqueIds(),),
    "kafka": lambda _, __: (KafkaQueue(),),
    "comments": lambda _, __: (Comments(),),
    "sequential": lambda _, __: (Sequential(),),
    "etcd": lambda _, __: (Linearizable(spec=ETCD),),
}
MODELS: Final = tuple(
    dict.fromkeys(
        [
            *LINEARIZABLE_MODELS,
            "bank",
            "log",
            "list-append",
            "rw-register",
            "long-fork",
            "sessions",
            "unique-ids",
            "etcd",
            "kafka",
            "comments",
            "sequential",
        ]
    )
)
"""What ``--model`` takes."""
INITIALS: Final = ("register", "cas-register", "kv", "counter", "semaphore", "bank", "rw-register")
"""The models that take an initial value."""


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
    if model not in MODELS:
        raise ConfigError(f"there is no model {model}", key="model", hint=f"models: {', '.join(MODELS)}")
    consistency = consistency.lower()  # PRAM is written in capitals elsewhere
    consistency = STRICT if consistency == "strong-serializable" else consistency  # Elle's name
    if consistency not in LEVELS:
        raise ConfigError(
            f"there is no consistency {consistency}",
            key="consistency",
            hint=f"levels: {', '.join(CONSISTENCIES)}",
        )
    if initial is not None and model not in INITIALS:
        raise ConfigError(
            f"a {model} has no initial value", key="initial", hint=f"models that have: {', '.join(INITIALS)}"
        )
    if model in ("semaphore", "bank") and initial is not None and type(initial) is not int:
        what = "a number of permits" if model == "semaphore" else "the total of all balances"
        raise ConfigError(
            f"a {model} begins with {what}, not {initial!r}", key="initial", hint="for example --initial 100"
        )
    if model == "list-append":
        return (ListAppend(consistency),)
    if model == "rw-register":
        return (RwRegister(consistency, freeze(initial)),)
    if model == "bank" and type(initial) is int:
        return (Bank(initial),)
    if model == "counter" and type(initial) is int:
        bounds = CounterBounds(initial)
        return (bounds, Linearizable(model, initial=initial)) if consistency == STRICT else (bounds,)
    if initial is not None:
        return (Linearizable(model, initial=freeze(initial)),)
    if model in _CHECKERS:
        return _CHECKERS[model](history, consistency == STRICT)
    return (Linearizable(model),)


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
