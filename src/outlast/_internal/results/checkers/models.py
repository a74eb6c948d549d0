"""The models that ``outlast check --model`` accepts. A plugin lists each ``ModelDefinition`` under ``models``."""

from __future__ import annotations

from collections.abc import Callable, Set
from dataclasses import KW_ONLY, dataclass
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.registry import Registry
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.checkers.consistency.counter import CounterBounds
from outlast._internal.results.checkers.consistency.sessions import SessionGuarantees
from outlast._internal.results.checkers.consistency.set_full import SetFull
from outlast._internal.results.checkers.consistency.unique_ids import UniqueIds
from outlast._internal.results.checkers.consistency.visible_in_order import Comments, Sequential
from outlast._internal.results.checkers.linearizable.check import Linearizable
from outlast._internal.results.checkers.linearizable.models import MODELS as LINEARIZABLE_MODELS
from outlast._internal.results.checkers.logs.kafka import FUNCTIONS as KAFKA_FUNCTIONS
from outlast._internal.results.checkers.logs.kafka import KafkaQueue
from outlast._internal.results.checkers.logs.log import Log
from outlast._internal.results.checkers.logs.total_queue import TotalQueue
from outlast._internal.results.checkers.transactions.bank import Bank
from outlast._internal.results.checkers.transactions.check import ListAppend, RwRegister
from outlast._internal.results.checkers.transactions.long_fork import LongFork
from outlast._internal.results.history.op import Ops
from outlast._internal.results.history.values import freeze

STRICT: Final = "strict-serializable"


@dataclass(frozen=True, slots=True)
class ModelDefinition:
    """A consistency model for ``outlast check``.

    Attributes:
        name: The name under which a plugin registers the model, and which ``--model`` accepts.
        functions: The function names that the model supports. The verdict is ``unknown`` if an unsupported
            operation may have taken effect.
        make: A function that takes a consistency level and an initial value or None, and returns the checkers,
            cheapest first.
        has_initial: Whether the model accepts an initial value.
        initial_count: What the initial value means, such as "a number of permits", for error messages. It is set
            only for a model that requires an integer there.
        micro_ops: Whether an operation whose value is a list of reads and writes (micro-operations) counts as a
            transaction regardless of its function name, as in Elle.
        rank: The sort order in listings, lowest first.
    """

    name: str
    functions: Set[str]
    make: Callable[[str, JSON], tuple[Checker, ...]]
    _: KW_ONLY
    has_initial: bool = False
    initial_count: str = ""
    micro_ops: bool = False
    rank: int = 0


MODEL_DEFINITIONS: Final[Registry[ModelDefinition]] = Registry("models", ModelDefinition)


def model_for(name: str, ops: Ops) -> ModelDefinition:
    """Return the model with this name.

    Jepsen also calls its Kafka test a queue, so ``queue`` selects ``kafka`` if the operations use Kafka's
    functions.
    """
    return MODEL_DEFINITIONS["kafka" if name == "queue" and KAFKA_FUNCTIONS & set(ops.f_names) else name]


def model_names(*, with_initial: bool = False) -> tuple[str, ...]:
    """Return the names of all models, or of those that take an initial value."""
    models = sorted(MODEL_DEFINITIONS.values(), key=lambda model: model.rank)
    return tuple(model.name for model in models if model.has_initial or not with_initial)


def _one_object(name: str, *, has_initial: bool = False, initial_count: str = "") -> ModelDefinition:
    """Define a single-object model, which is checked for linearizability whatever consistency level is requested."""
    return ModelDefinition(
        name,
        LINEARIZABLE_MODELS[name].functions,
        lambda _, initial: (Linearizable(name, initial=freeze(initial)),),
        has_initial=has_initial,
        initial_count=initial_count,
    )


def _queue(consistency: str, _: JSON) -> tuple[Checker, ...]:
    balance = TotalQueue(linearizable=consistency == STRICT)
    return (balance, Linearizable("queue")) if consistency == STRICT else (balance,)


def _set(consistency: str, _: JSON) -> tuple[Checker, ...]:
    complete = SetFull(linearizable=consistency == STRICT)
    return (complete, Linearizable("set")) if consistency == STRICT else (complete,)


def _counter(consistency: str, initial: JSON) -> tuple[Checker, ...]:
    exact = Linearizable("counter", initial=freeze(initial))
    if initial is not None and type(initial) is not int:
        return (exact,)
    bounds = CounterBounds(initial if isinstance(initial, int) else 0)
    return (bounds, exact) if consistency == STRICT else (bounds,)


_READ_WRITE: Final = frozenset({"read", "write"})
_TXN: Final = _READ_WRITE | {"txn"}

BUILT_IN: Final = (
    *(_one_object(name, has_initial=True) for name in ("register", "cas-register", "kv")),
    *map(_one_object, ("multi-register", "mutex", "owner-mutex", "reentrant-mutex", "stack")),
    _one_object("semaphore", has_initial=True, initial_count="a number of permits"),
    ModelDefinition("queue", {"enqueue", "dequeue", "drain"}, _queue),
    ModelDefinition("set", LINEARIZABLE_MODELS["set"].functions, _set),
    ModelDefinition("counter", LINEARIZABLE_MODELS["counter"].functions, _counter, has_initial=True),
    ModelDefinition(
        "bank",
        {"read", "transfer"},
        lambda _, total: (Bank(total if isinstance(total, int) else None),),
        has_initial=True,
        initial_count="the total of all balances",
    ),
    ModelDefinition("log", {"append", "read"}, lambda level, _: (Log(linearizable=level == STRICT),)),
    ModelDefinition("list-append", _TXN, lambda level, _: (ListAppend(level),), micro_ops=True),
    ModelDefinition(
        "rw-register",
        _TXN,
        lambda level, initial: (RwRegister(level, freeze(initial)),),
        has_initial=True,
        micro_ops=True,
    ),
    ModelDefinition("long-fork", _TXN, lambda *_: (LongFork(),), micro_ops=True),
    ModelDefinition("sessions", _READ_WRITE, lambda *_: (SessionGuarantees(),)),
    ModelDefinition("unique-ids", {"generate"}, lambda *_: (UniqueIds(),)),
    ModelDefinition(
        "kafka",
        KAFKA_FUNCTIONS | {"txn", "assign", "subscribe", "crash", "debug-topic-partitions"},
        lambda *_: (KafkaQueue(),),
        rank=1,
    ),
    ModelDefinition("comments", _READ_WRITE, lambda *_: (Comments(),), rank=1),
    ModelDefinition("sequential", _READ_WRITE, lambda *_: (Sequential(),), rank=1),
)
