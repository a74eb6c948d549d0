"""Sequential specifications, which define how each object behaves without concurrency.

A model is a pure function: ``step(state, call)`` returns the next state, or None if the call is illegal in
that state. A state can itself be None, so ``step`` wraps the next state in a tuple, ``(state,)``. States and calls
are hashable.

For a mutex with owners, an operation's value identifies its caller. If the value is a map, its ``client`` entry is
used instead. If the value or the entry is None, the caller is the process that ran the operation.

Sources: knossos.model for register, cas-register, mutex and multi-register (in which a read of nil is a read
of an unknown value); Porcupine's etcd and kv models; Herlihy and Wing (TOPLAS 1990) for the FIFO queue;
Jepsen's Hazelcast tests for mutexes with owners and for semaphores.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final

from outlast._internal.results.history.values import Atom, freeze, map_key, written

State = Hashable
Next = tuple[State] | None

UNKNOWN: Final = Atom("unknown")
"""The placeholder for the value of a read whose result is unknown."""

_SHORT: Final = 64
"""The result of decoding an operation's JSON payload is cached if the payload has fewer characters than this."""

_READS: Final = frozenset({"r", "read", ":r", ":read"})
WRITES: Final = frozenset({"w", "write", ":w", ":write"})


@dataclass(frozen=True, slots=True)
class Call:
    """A function name and its hashable argument or result. Equal calls have the same effect."""

    f: str
    value: Hashable


@dataclass(frozen=True, slots=True)
class Model:
    """A sequential specification: how an object behaves if its operations run one at a time.

    Attributes:
        initial: The object's initial state.
        step: Applies a call to a state. It returns ``(next state,)``, or None if the call is illegal.
        functions: The names of the functions that the object supports.
        pure: The functions that never change the state.
        matches: The pure functions that are legal only if the state equals the call's value.
        overwrites: The functions that are always legal and replace the state.
        show: Formats a state for reports.
        owned: Whether a call's value identifies its caller, as for a mutex with an owner.
    """

    name: str
    initial: State
    step: Callable[[Any, Call], Next]
    functions: frozenset[str]
    pure: frozenset[str] = frozenset({"read"})
    matches: frozenset[str] = frozenset({"read"})
    overwrites: frozenset[str] = frozenset()
    show: Callable[[Any], str] = written
    owned: bool = False

    def is_pure(self, call: Call) -> bool:
        """Return whether the call only reads.

        Such a call leaves the state unchanged, with one exception: in the multi-register model, the first read of
        a register that was never written determines that register's initial value.
        """
        if self.name == "multi-register" and isinstance(call.value, tuple):
            return all(isinstance(mop, tuple) and mop and mop[0] in _READS for mop in call.value)
        return call.f in self.pure or (call.f == "cas" and is_miss(call))

    def says_nothing(self, call: Call) -> bool:
        """Return whether the call is a read with an unknown result. It is always legal, so the search can skip it."""
        return call.f in self.pure and call.value == UNKNOWN


def is_miss(call: Call) -> bool:
    """Return whether a cas completed but its comparison failed. Its value is then only ``(expected,)``."""
    return isinstance(call.value, tuple) and len(call.value) == 1


def _register(state: Any, call: Call) -> Next:
    if call.f == "write":
        return (call.value,)
    return (state,) if call.value in (UNKNOWN, state) else None


def _cas_register(state: Any, call: Call) -> Next:
    if call.f != "cas":
        return _register(state, call)
    if not isinstance(call.value, tuple) or not 1 <= len(call.value) <= 2:
        raise ValueError(f"a cas requires [expected new], got {call.value!r}")
    if is_miss(call):
        return (state,) if call.value[0] != state else None
    expected, new = call.value
    return (new,) if expected == state else None


def _multi_register(state: frozenset[tuple[Any, Any]], call: Call) -> Next:
    """Apply a call to a map of registers.

    A register that was never written may hold any value until a read reveals it, because each test chooses
    its own initial values and histories do not record them.
    """
    if call.value == UNKNOWN or call.value is None:
        return (state,)
    registers = dict(state)
    mops: Any = call.value
    for f, key, value in mops:
        if f in WRITES:
            registers[key] = value
        elif f not in _READS:
            raise ValueError(f"{f} is neither a read nor a write")
        elif value is not None and registers.setdefault(key, value) != value:
            return None
    return (frozenset(registers.items()),)


def _kv(state: str, call: Call) -> Next:
    if call.f == "put":
        return (call.value,)
    if call.f == "append":
        return (state + str(call.value),)
    return (state,) if call.value in (UNKNOWN, state) else None


def _mutex(state: bool, call: Call) -> Next:
    taking = call.f == "acquire"
    return None if taking == state else (taking,)


def _owner_mutex(state: Hashable, call: Call) -> Next:
    if call.f == "acquire":
        return (call.value,) if state is None else None
    return (None,) if state == call.value else None


def _reentrant_mutex(state: tuple[Hashable, int] | None, call: Call) -> Next:
    """Apply a call to a reentrant mutex, which is free once its owner has released every acquisition."""
    if state is None:
        return ((call.value, 1),) if call.f == "acquire" else None
    owner, held = state
    if owner != call.value:
        return None
    if call.f == "acquire":
        return ((owner, held + 1),)
    return ((owner, held - 1),) if held > 1 else (None,)


def _semaphore(state: int, call: Call) -> Next:
    """Apply a call to the number of free permits. A release is always legal, like Dijkstra's V."""
    permits = 1 if call.value is None else call.value
    if type(permits) is not int or permits < 0:
        raise ValueError(f"expected a number of permits, got {permits!r}")
    if call.f == "release":
        return (state + permits,)
    return (state - permits,) if state >= permits else None


def _stack(state: tuple[Any, ...], call: Call) -> Next:
    if call.f == "push":
        return ((*state, call.value),)
    if call.value == UNKNOWN:
        return (state[:-1],)
    if call.value is None and not state:
        return (state,)
    return (state[:-1],) if state and state[-1] == call.value else None


def _queue(state: tuple[Any, ...], call: Call) -> Next:
    if call.f == "enqueue":
        return ((*state, call.value),)
    if call.value == UNKNOWN:
        return (state[1:],)
    if call.value is None and not state:
        return (state,)
    return (state[1:],) if state and state[0] == call.value else None


def _set(state: frozenset[Any], call: Call) -> Next:
    if call.f == "add":
        return (state | {call.value},)
    if call.f == "remove":
        return (state - {call.value},)
    return (state,) if call.value == UNKNOWN or call.value == state else None


def _counter(state: int, call: Call) -> Next:
    if call.f == "read":
        return (state,) if call.value in (UNKNOWN, state) else None
    amount = 1 if call.value in (None, UNKNOWN) else call.value
    if not isinstance(amount, int):
        raise ValueError(f"expected an integer to add to the counter, got {amount!r}")
    return (state - amount,) if call.f in ("decrement", "dec") else (state + amount,)


def _registers(state: frozenset[tuple[Any, Any]]) -> str:
    return "{" + ", ".join(sorted(f"{written(key)} {written(value)}" for key, value in state)) + "}"


def _holder(held: Hashable) -> str:
    return "free" if held is None else f"held by {written(held)}"


MODELS: Final[dict[str, Model]] = {
    model.name: model
    for model in (
        Model(
            "register",
            None,
            _register,
            frozenset({"read", "write"}),
            overwrites=frozenset({"write"}),
        ),
        Model(
            "cas-register",
            None,
            _cas_register,
            frozenset({"read", "write", "cas"}),
            overwrites=frozenset({"write"}),
        ),
        Model(
            "multi-register",
            frozenset(),
            _multi_register,
            frozenset({"txn", "read", "write"}),
            pure=frozenset(),
            matches=frozenset(),
            show=_registers,
        ),
        Model(
            "kv",
            "",
            _kv,
            frozenset({"get", "put", "append"}),
            pure=frozenset({"get"}),
            matches=frozenset({"get"}),
            overwrites=frozenset({"put"}),
        ),
        Model(
            "mutex",
            False,
            _mutex,
            frozenset({"acquire", "release"}),
            pure=frozenset(),
            matches=frozenset(),
            show=lambda held: "held" if held else "free",
        ),
        *(
            Model(
                name,
                None,
                step,
                frozenset({"acquire", "release"}),
                pure=frozenset(),
                matches=frozenset(),
                show=_holder,
                owned=True,
            )
            for name, step in (("owner-mutex", _owner_mutex), ("reentrant-mutex", _reentrant_mutex))
        ),
        Model(
            "semaphore",
            1,
            _semaphore,
            frozenset({"acquire", "release"}),
            pure=frozenset(),
            matches=frozenset(),
            show=lambda permits: f"{permits} permits free",
        ),
        Model(
            "stack",
            (),
            _stack,
            frozenset({"push", "pop"}),
            pure=frozenset(),
            matches=frozenset(),
        ),
        Model(
            "queue",
            (),
            _queue,
            frozenset({"enqueue", "dequeue"}),
            pure=frozenset(),
            matches=frozenset(),
        ),
        Model(
            "set",
            frozenset(),
            _set,
            frozenset({"add", "remove", "read"}),
        ),
        Model(
            "counter",
            0,
            _counter,
            frozenset({"read", "add", "increment", "inc", "decrement", "dec"}),
        ),
    )
}
"""The models by name."""


def decode(model: str, f: str, value: int | None, payload: str | None) -> Hashable:
    """Decode the value of a call.

    A read, get, dequeue or pop with neither a value nor a payload decodes to UNKNOWN. A register read with the
    payload ``[null]`` decodes to None: the read is known to have returned nil.

    Args:
        value: The operation's integer value, or None.
        payload: The operation's JSON text, which takes precedence over ``value``.
    """
    if payload is None:
        return UNKNOWN if value is None and f in ("read", "get", "dequeue", "pop") else value
    return (_decode_short if len(payload) < _SHORT else _decode)(model, f, payload)


def _decode(model: str, f: str, payload: str) -> Hashable:
    decoded = json.loads(payload)
    if f == "read" and model in ("register", "cas-register") and decoded == [None]:
        return None
    if f == "read" and model == "set":
        members = frozenset(freeze(item) for item in decoded)
        return members if len(members) == len(decoded) else freeze(decoded)
    if model == "multi-register" and isinstance(decoded, dict):
        # A read or a write may also give its registers as a map, {register value, …}.
        return tuple((f, map_key(key), freeze(item)) for key, item in decoded.items())
    return freeze(decoded)


_decode_short = lru_cache(maxsize=256)(_decode)
