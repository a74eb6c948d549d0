"""Brute-force definitions of the single-object models. They try every order, and share no code with the checkers.

levels.py defines the isolation levels. Source: Herlihy and Wing, "Linearizability" (TOPLAS 1990).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

ILLEGAL = object()


@dataclass(frozen=True)
class Op:
    """One operation.

    Attributes:
        begin, end: Positions in the history. ``end`` is None if it never ended.
        ok: Whether it was acknowledged. If not, it may take effect at any later time, or never.
        key: The object that it acts on.
    """

    f: str
    value: Any
    begin: int
    end: int | None
    ok: bool
    key: int = 0


def same(a: object, b: object) -> bool:
    """Whether two values are equal in type and value: 1, 1.0 and true all differ."""
    return type(a) is type(b) and a == b


def register(state: Any, f: str, value: Any, ok: bool) -> Any:
    """A register with compare-and-set. A read of nil is compatible with any state."""
    if f == "write":
        return value
    if f == "cas":
        return value[1] if same(state, value[0]) else ILLEGAL
    return state if not ok or value is None or same(state, value) else ILLEGAL


def queue(state: tuple[Any, ...], f: str, value: Any, ok: bool) -> Any:
    """A FIFO queue. A result of nil means either that it is empty or that the element is nil."""
    if f == "enqueue":
        return (*state, value)
    if not ok:
        return state[1:]
    if value is None and not state:
        return state
    return state[1:] if state and same(state[0], value) else ILLEGAL


def members(state: frozenset[Any], f: str, value: Any, ok: bool) -> Any:
    """A set whose reads return all its elements."""
    if f == "add":
        return state | {value}
    if f == "remove":
        return state - {value}
    return state if not ok or (len(value) == len(set(value)) and state == set(value)) else ILLEGAL


def counter(state: int, f: str, value: Any, ok: bool) -> Any:
    if f == "add":
        return state + value
    return state if not ok or value is None or same(state, value) else ILLEGAL


def mutex(state: bool, f: str, value: Any, ok: bool) -> Any:
    """A lock without an owner."""
    return f == "acquire" if state != (f == "acquire") else ILLEGAL


def stack(state: tuple[Any, ...], f: str, value: Any, ok: bool) -> Any:
    """A LIFO stack. A result of nil means either that it is empty or that the element is nil."""
    if f == "push":
        return (*state, value)
    if not ok:
        return state[:-1]
    if value is None and not state:
        return state
    return state[:-1] if state and same(state[-1], value) else ILLEGAL


def owned_mutex(state: Any, f: str, value: Any, ok: bool) -> Any:
    """A lock that only its owner can release. ``value`` is the caller."""
    if f == "acquire":
        return value if state is None else ILLEGAL
    return None if state == value else ILLEGAL


def reentrant_mutex(state: tuple[Any, ...], f: str, value: Any, ok: bool) -> Any:
    """An owned lock that its owner can acquire repeatedly. The state lists the owner once for each acquisition."""
    if f == "acquire":
        return (*state, value) if not state or state[0] == value else ILLEGAL
    return state[1:] if state and state[0] == value else ILLEGAL


def semaphore(state: int, f: str, value: Any, ok: bool) -> Any:
    """A semaphore that starts with one permit. ``value`` is the number of permits acquired or released."""
    if f == "release":
        return state + value
    return state - value if state >= value else ILLEGAL


def kv(state: str, f: str, value: Any, ok: bool) -> Any:
    """A string with put, append and get."""
    if f == "put":
        return value
    if f == "append":
        return state + value
    return state if not ok or value is None or state == value else ILLEGAL


def log(state: tuple[Any, ...], f: str, value: Any, ok: bool) -> Any:
    """A log with appends, whose reads return all its entries."""
    if f == "append":
        return (*state, value)
    return state if not ok or value is None or tuple(value) == state else ILLEGAL


def registers(state: tuple[tuple[str, int], ...], f: str, value: Any, ok: bool) -> Any:
    """Several registers that are accessed together. A register's initial value is unknown until it is read."""
    now = dict(state)
    for what, name, item in value:
        if what == "w":
            now[name] = item
        elif item is not None and now.setdefault(name, item) != item:
            return ILLEGAL
    return tuple(sorted(now.items()))


OBJECTS: dict[str, tuple[Any, Callable[[Any, str, Any, bool], Any]]] = {
    "register": (None, register),
    "cas-register": (None, register),
    "queue": ((), queue),
    "set": (frozenset(), members),
    "counter": (0, counter),
    "mutex": (False, mutex),
    "stack": ((), stack),
    "owner-mutex": (None, owned_mutex),
    "reentrant-mutex": ((), reentrant_mutex),
    "semaphore": (1, semaphore),
    "kv": ("", kv),
    "log": ((), log),
    "multi-register": ((), registers),
}


def linearizable(model: str, ops: Iterable[Op]) -> bool:
    """Whether each object's ops have a legal order within their times. Exponential."""
    everything = list(ops)
    return all(
        has_legal_order(*OBJECTS[model], [op for op in everything if op.key == key])
        for key in {op.key for op in everything}
    )


def has_legal_order(initial: Any, step: Callable[[Any, str, Any, bool], Any], ops: list[Op]) -> bool:
    """Whether the ops of one object have a legal order within their times."""
    dead: set[tuple[frozenset[int], str]] = set()

    def place(done: frozenset[int], state: Any) -> bool:
        left = [number for number in range(len(ops)) if number not in done]
        ends = [op.end for number in left if (op := ops[number]).ok and op.end is not None]
        if not ends:
            return True
        if (done, repr(state)) in dead:
            return False
        for number in left:
            op = ops[number]
            if op.begin < min(ends):
                following = step(state, op.f, op.value, op.ok)
                if following is not ILLEGAL and place(done | {number}, following):
                    return True
        dead.add((done, repr(state)))
        return False

    return place(frozenset(), initial)


def balanced(ops: Iterable[Op]) -> bool:
    """Whether each unordered queue is consistent. Exponential.

    Every dequeued element was enqueued earlier, and whatever was present when the queue was seen empty was dequeued
    later. A drain takes its elements one by one within its time, and then finds nothing.
    """
    everything = list(ops)
    return all(_balanced([op for op in everything if op.key == key]) for key in {op.key for op in everything})


def _balanced(ops: list[Op]) -> bool:
    steps: list[Op] = []
    after: dict[int, range] = {}
    for op in ops:
        first = len(steps)
        if op.f == "drain" and op.ok:
            steps += (Op("dequeue", each, op.begin, op.end, True) for each in op.value)
            after[len(steps)] = range(first, len(steps))
            op = Op("dequeue", None, op.begin, op.end, True)
        steps.append(op)
    dead: set[tuple[frozenset[int], tuple[Any, ...], tuple[Any, ...]]] = set()

    def place(done: frozenset[int], inside: tuple[Any, ...], owed: tuple[Any, ...]) -> bool:
        ends = [
            op.end for number, op in enumerate(steps) if op.ok and number not in done and op.end is not None
        ]
        if not ends and not owed:
            return True
        if (done, inside, owed) in dead:
            return False
        dead.add((done, inside, owed))
        for number, op in enumerate(steps):
            if number in done or (ends and op.begin > min(ends)) or set(after.get(number, ())) - done:
                continue
            then = done if op.f == "drain" else done | {number}  # one that crashed may take several
            if op.f == "enqueue":
                if place(then, tuple(sorted((*inside, op.value))), owed):
                    return True
            elif op.ok and op.value is None:
                if place(then, inside, inside):
                    return True
            else:
                for taken in {op.value} & set(inside) if op.ok else set(inside):
                    if place(then, _without(inside, taken), _without(owed, taken)):
                        return True
        return False

    return place(frozenset(), (), ())


def _without(elements: tuple[Any, ...], one: Any) -> tuple[Any, ...]:
    place = elements.index(one) if one in elements else len(elements)
    return elements[:place] + elements[place + 1 :]
