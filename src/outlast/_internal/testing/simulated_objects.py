"""Generates correct histories of many concurrent clients on one object, for tests and benchmarks."""

from __future__ import annotations

import random
from typing import Any, Final

from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.op import Ops, Outcome

_FUNCTIONS: Final = {
    "register": ("read", "write"),
    "cas-register": ("read", "read", "write", "cas"),
    "multi-register": ("txn",),
    "counter": ("read", "add"),
    "set": ("read", "read", "add", "remove"),
    "queue": ("dequeue", "enqueue"),
    "stack": ("pop", "push"),
    "kv": (*["get", "append"] * 5, "put"),
}
_QUESTIONS: Final = ("read", "get", "dequeue", "pop")


def concurrent_history(
    model: str, n: int, *, processes: int, values: int | None = 5, crash_share: float = 0.0, seed: int = 1
) -> Ops:
    """Return ``n`` linearizable operations. O(n · size of the state).

    Args:
        values: The number of distinct values to write, or None to make every value unique.
        crash_share: The fraction of operations whose outcome is unknown. Half of them take effect.
    """
    rng, pairer = random.Random(seed), EventPairer()
    state: Any = {"multi-register": {}, "counter": 0, "set": set(), "queue": [], "stack": [], "kv": ""}.get(
        model
    )
    labels = list(range(processes))
    asked: dict[int, tuple[str, Any]] = {}
    served: dict[int, tuple[Outcome, Any]] = {}
    begun = 0
    while begun < n or asked or served:
        client = rng.randrange(processes)
        if client in served:
            outcome, answer = served.pop(client)
            pairer.complete(labels[client], outcome, answer)
            labels[client] += processes * (outcome is Outcome.INFO)
        elif client in asked:
            (f, value), luck = asked.pop(client), rng.random()
            outcome = Outcome.FAIL if f == "cas" and value[0] != state else Outcome.OK
            if outcome is Outcome.OK and luck >= crash_share / 2:
                state, value = _serve(state, f, value)
            served[client] = (Outcome.INFO if luck < crash_share else outcome, value)
        elif begun < n:
            begun += 1
            f = rng.choice(_FUNCTIONS[model])
            asked[client] = (f, _argument(rng, f, rng.randint(1, values) if values else begun, state))
            pairer.invoke(labels[client], f, None, asked[client][1])
    return pairer.ops()


def _argument(rng: random.Random, f: str, value: int, state: Any) -> Any:
    if f == "txn":
        return [rng.choice((["r", key, None], ["w", key, value])) for key in rng.sample("xyz", 2)]
    if f in ("put", "append"):
        return f"<{value}>"
    return None if f in _QUESTIONS else [state, value] if f == "cas" else value


def _serve(state: Any, f: str, value: Any) -> tuple[Any, Any]:
    """Apply an operation to ``state``, and return the new state and the operation's result."""
    match f:
        case "read" | "get":
            value = sorted(state) if isinstance(state, set) else state
        case "dequeue" | "pop":
            value = state.pop(0 if f == "dequeue" else -1) if state else None
        case "enqueue" | "push":
            state.append(value)
        case "txn":
            state |= {key: item for what, key, item in value if what == "w"}
            value = [[what, key, state.get(key, 0)] for what, key, _ in value]
        case "add" | "append":
            state = state | {value} if isinstance(state, set) else state + value
        case "remove":
            state.discard(value)
        case _:
            state = value[1] if f == "cas" else value
    return state, value
