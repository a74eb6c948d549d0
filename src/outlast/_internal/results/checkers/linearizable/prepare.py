"""Splits a history into objects and prepares a linearizability search for each.

Operations that failed and reads without a result are omitted. Each key is an independent object and is
searched separately (Herlihy and Wing's locality; Horn and Kroening's P-compositionality). Preparation takes
O(n log n) time.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Generator, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.linearizable.models import UNKNOWN, Call, Model, decode, is_miss
from outlast._internal.results.checkers.linearizable.search import (
    ILLEGAL,
    OPEN,
    Crashed,
    Search,
    TransitionRow,
)
from outlast._internal.results.history.op import I64, NONE, Mask, Ops, Outcome
from outlast._internal.results.history.values import Atom, freeze

UNOBSERVED: Final = Atom("a value that is never read")
"""The placeholder for a value that an unacknowledged write wrote and that no operation observed.

A value is observed if a read returns it or a compare-and-set expects it.
"""


_STATE_BYTES: Final = 400
"""The memory that one state of an ``Automaton`` uses on CPython 3.11, not counting the state's value."""
_TRANSITION_BYTES: Final = 100
"""The memory that one memoised transition of an ``Automaton`` uses on CPython 3.11."""


class UnknownFunctionError(HistoryError):
    """Raised if an operation in the history calls a function that the model does not support."""


@dataclass(slots=True)
class Automaton:
    """A model whose states and calls are coded as small integers, with memoised transitions.

    Attributes:
        calls: The calls, indexed by code. The pure calls, which only read, come first.
        n_pure: The number of pure calls.
        states: The states, indexed by code. The initial state has code 0.
        rows: The transition table. ``rows[state][call]`` is the code of the next state, or ILLEGAL.
        targets: For each call, a state that makes a lookup in ``rows`` unnecessary. A read-only call is legal only
            in this state, and any other call always leads to it. ILLEGAL means that the call has no such state, so
            ``rows`` must be used.
    """

    model: Model
    calls: list[Call]
    n_pure: int
    states: list[Hashable] = field(default_factory=list)
    rows: list[TransitionRow] = field(default_factory=list)
    targets: list[int] = field(default_factory=list)
    only_grows: bool = False
    """Whether the states are numbers that no call decreases."""
    memory_bytes: int = 0
    """The approximate memory use of the states and transitions."""
    _codes: dict[Hashable, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._code(self.model.initial)
        for call in self.calls:
            model, target = self.model, ILLEGAL
            if call.f in model.matches and call.value != UNKNOWN:
                target = self._code(call.value)
            elif call.f in model.overwrites:
                following = model.step(model.initial, call)
                target = ILLEGAL if following is None else self._code(following[0])
            self.targets.append(target)
        if self.model.name == "counter":
            reads, adds = self.calls[: self.n_pure], self.calls[self.n_pure :]
            after: list[Any] = [self.model.step(0, call) for call in adds]
            self.only_grows = all(type(read.value) is int for read in reads if read.value != UNKNOWN) and all(
                step is not None and step[0] >= 0 for step in after
            )

    def step(self, state: int, call: int) -> int:
        """Return the code of the next state, or ILLEGAL."""
        following = self.model.step(self.states[state], self.calls[call])
        self.memory_bytes += _TRANSITION_BYTES
        return ILLEGAL if following is None else self._code(following[0])

    def _code(self, state: Hashable) -> int:
        code = self._codes.get(state)
        if code is None:
            code = self._codes[state] = len(self.states)
            self.states.append(state)
            self.memory_bytes += _STATE_BYTES + _size(state)
            self.rows.append(TransitionRow(code, self.step))
        return code


def _size(state: Hashable) -> int:
    """Estimate the size of a state in bytes.

    The items are not counted, because other states are assumed to share them. The exception is a frozenset, whose
    (key, value) tuples are counted.
    """
    own = sys.getsizeof(state)
    return own + 72 * len(state) if isinstance(state, frozenset) else own


class Span(NamedTuple):
    """An operation as an interval.

    Attributes:
        begin: The event position of its invocation.
        end: The event position of its completion, or OPEN if its outcome is unknown.
        op: Its index in the history.
    """

    begin: int
    end: int
    op: int
    call: Call


Rival = Generator[int, None, tuple[int, ...]]
"""Another algorithm that decides an object's linearizability, run in turns with the main search.

The generator yields its memory use in bytes after each slice of work. It returns the operations whose results
no order explains, or an empty tuple if the object is linearizable.
"""


@dataclass(slots=True)
class ObjectHistory:
    """The operations on one object, and their search.

    Attributes:
        key: The object's name, or None if the operations have no key.
        ops: The history indices of the required (acknowledged) operations, in order of invocation.
        automaton: The automaton that all objects of the history share.
    """

    key: str | None
    ops: Sequence[int]
    search: Search
    automaton: Automaton

    def spans(self) -> list[Span]:
        """Return the object's operations, acknowledged or not, in order of invocation. O(n log n)."""
        search, calls = self.search, self.automaton.calls
        acked = (
            Span(search.invoked[at], search.returned[at], op, calls[search.calls[at]])
            for at, op in enumerate(self.ops)
        )
        crashed = (
            Span(begin, OPEN, op, calls[kind.call])
            for kind in search.crashed
            for begin, op in zip(kind.invoked, kind.ops, strict=True)
        )
        return sorted([*acked, *crashed])


def refuse_unknown_functions(model: Model, ops: Ops) -> None:
    """Raise UnknownFunctionError if the model does not support an operation that may have taken effect. O(n)."""
    known = np.array([name in model.functions for name in ops.f_names], dtype=np.bool_)
    strange = (ops.outcome != int(Outcome.FAIL)) & (~known[ops.f] if len(ops) else False)
    if strange.any():
        index = int(np.flatnonzero(strange)[0])
        raise UnknownFunctionError(
            f"op {index} calls :{ops.f_names[ops.f[index]]}, which the {model.name} model does not support",
            hint=f"choose another model with --model; {model.name} supports {', '.join(sorted(model.functions))}",
        )


def object_histories(model: Model, ops: Ops, chosen: Mask | None = None) -> list[ObjectHistory]:
    """Return a history, ready to search, for each object. O(n log n).

    Args:
        chosen: The mask of the operations to include, or None for all.

    Raises:
        UnknownFunctionError: The model does not support an operation that may have taken effect.
        HistoryError: The model does not accept a value.
    """
    refuse_unknown_functions(model, ops)
    happened = ops.outcome != int(Outcome.FAIL)
    if chosen is not None:
        happened &= chosen
    codes, calls = _encode(model, ops, happened)
    n_pure, codes, calls = _pure_first(model, codes, calls)
    acked = ops.outcome == int(Outcome.OK)
    silent = np.array([model.says_nothing(call) for call in calls] or [False], dtype=np.bool_)
    required = acked & happened & ~silent[np.maximum(codes, 0)]
    crashed = happened & ~acked & (codes >= n_pure)
    if model.name in ("register", "cas-register"):
        codes, calls = _merge_unobserved(codes, calls, crashed)
    automaton = Automaton(model, calls, n_pure)
    objects = []
    for key, members in _groups(ops.key, required | crashed):
        name = None if key == NONE else ops.key_name(key)
        objects.append(
            _object(name, ops, codes, members[required[members]], members[crashed[members]], automaton)
        )
    return objects


def _object(
    key: str | None, ops: Ops, codes: I64, required: I64, crashed: I64, automaton: Automaton
) -> ObjectHistory:
    order = required[np.argsort(ops.invoke_pos[required], kind="stable")]
    search = Search(
        invoked=ops.invoke_pos[order].tolist(),
        returned=np.minimum(ops.complete_pos[order], OPEN - 1).tolist(),
        calls=codes[order].tolist(),
        n_pure=automaton.n_pure,
        crashed=crashed_classes(
            zip(codes[crashed].tolist(), ops.invoke_pos[crashed].tolist(), crashed.tolist(), strict=True)
        ),
        rows=automaton.rows,
        targets=automaton.targets,
        order=automaton.states if automaton.only_grows else None,
    )
    return ObjectHistory(key, order.tolist(), search, automaton)


def crashed_classes(crashed: Any) -> list[Crashed]:
    """Group the operations with an unknown outcome by call, and return the groups in order of first invocation.

    Args:
        crashed: The (call code, invocation position, history index) of each operation.
    """
    classes: dict[int, list[tuple[int, int]]] = {}
    for call, invoked, number in crashed:
        classes.setdefault(call, []).append((invoked, number))
    for members in classes.values():
        members.sort()
    kinds, shift = [], 0
    for call, members in sorted(classes.items(), key=lambda item: item[1][0]):
        invoked, numbers = zip(*members, strict=True)
        kinds.append(Crashed(call, invoked, numbers, shift))
        shift += len(members).bit_length() + 1
    return kinds


def _groups(keys: I64, chosen: Mask) -> list[tuple[int, I64]]:
    """Group the chosen operations by key, as (key, indices).

    Small groups come first, because their searches are cheap and give an early result.
    """
    members = np.flatnonzero(chosen)
    if not len(members):
        return []
    order = members[np.argsort(keys[members], kind="stable")]
    cuts = np.flatnonzero(np.diff(keys[order])) + 1
    parts = np.split(order, cuts)
    return sorted(((int(keys[part[0]]), part) for part in parts), key=lambda item: len(item[1]))


def _encode(model: Model, ops: Ops, happened: Mask) -> tuple[I64, list[Call]]:
    """Return each op's call code (−1 for one that did not happen) and the calls. O(n log n)."""
    codes = np.full(len(ops), -1, dtype=np.int64)
    seen: dict[Call, int] = {}
    if model.owned:
        for index in np.flatnonzero(happened).tolist():
            call = Call(ops.f_names[int(ops.f[index])], _owner(ops, index))
            codes[index] = seen.setdefault(call, len(seen))
        return codes, list(seen)
    texts = ops.payload or [None] * len(ops)
    has_text = np.array([text is not None for text in texts], dtype=np.bool_)
    plain = np.flatnonzero(happened & ~has_text)
    if len(plain):
        values, which = np.unique(ops.value[plain], return_inverse=True)
        pairs, inverse = np.unique(which * len(ops.f_names) + ops.f[plain], return_inverse=True)
        local = []
        for pair in pairs.tolist():
            which_value, f = divmod(pair, len(ops.f_names))
            number = int(values[which_value])
            local.append(_intern(model, ops.f_names[f], None if number == NONE else number, None, seen))
        codes[plain] = np.array(local, dtype=np.int64)[inverse]
    if model.name in ("queue", "stack"):
        # An acknowledged dequeue or pop that has no value returned "empty". If the operation was not acknowledged,
        # the removed element is unknown.
        takes = "dequeue" if model.name == "queue" else "pop"
        empty = ops.f_is(takes) & ops.outcome_is(Outcome.OK) & (ops.value == NONE) & ~has_text
        if empty.any():
            codes[empty] = seen.setdefault(Call(takes, None), len(seen))
    memo: dict[tuple[int, str], int] = {}
    for index in np.flatnonzero(happened & has_text).tolist():
        f, text = int(ops.f[index]), texts[index] or ""
        known = memo.get((f, text))
        if known is None:
            known = memo[f, text] = _intern(model, ops.f_names[f], None, text, seen)
        codes[index] = known
    return codes, list(seen)


def _owner(ops: Ops, index: int) -> Hashable:
    """Return the identity of the client that invoked an operation, for models such as locks that track an owner.

    The identity is the operation's value, or the value's ``client`` entry if the value is a mapping. If this gives
    None, the identity is the name of the operation's process.
    """
    text, number = None if ops.payload is None else ops.payload[index], int(ops.value[index])
    if text is not None:
        value = json.loads(text)
    elif number != NONE:
        value = number
    else:
        value = None
    if isinstance(value, dict):
        value = value.get("client")
    return ops.process_name(index) if value is None else freeze(value)


def _intern(model: Model, f: str, number: int | None, text: str | None, seen: dict[Call, int]) -> int:
    if text is None and number is not None and (f in model.matches or f in model.overwrites):
        return seen.setdefault(Call(f, number), len(seen))
    try:
        call = Call(f, decode(model.name, f, number, text))
        model.step(model.initial, call)
    except (ValueError, TypeError) as error:
        raise HistoryError(f":{f} {text or number} is not a valid {model.name} operation: {error}") from None
    return seen.setdefault(call, len(seen))


def _pure_first(model: Model, codes: I64, calls: list[Call]) -> tuple[int, I64, list[Call]]:
    pure = [model.is_pure(call) for call in calls]
    order = sorted(range(len(calls)), key=lambda code: not pure[code])
    place = np.zeros(len(calls) + 1, dtype=np.int64)
    place[order] = np.arange(len(calls))
    place[-1] = -1
    return sum(pure), place[codes], [calls[code] for code in order]


def _merge_unobserved(codes: I64, calls: list[Call], crashed: Mask) -> tuple[I64, list[Call]]:
    """Replace the values of unacknowledged writes with one common value, unless an operation observes them.

    A read observes the value that it returns, and a cas observes the value that it expects. An unobserved write still
    matters, because it can make a cas fail, but its exact value does not. With a common value, the search can treat a
    million such writes as one group.
    """
    named: set[Hashable] = set()
    for call in calls:
        if call.f == "read" or is_miss(call):
            named.update(call.value if isinstance(call.value, tuple) else (call.value,))
        elif call.f == "cas" and isinstance(call.value, tuple):
            named.add(call.value[0])
        if call.f == "read":
            named.add(call.value)
    merged: dict[Call, int] = {}
    target = np.arange(len(calls) + 1, dtype=np.int64)
    extended = list(calls)
    for code in np.unique(codes[crashed]).tolist():
        call = calls[code]
        if call.f == "write" and call.value not in named:
            alias = Call("write", UNOBSERVED)
        elif (
            call.f == "cas"
            and isinstance(call.value, tuple)
            and len(call.value) == 2
            and call.value[1] not in named
        ):
            alias = Call("cas", (call.value[0], UNOBSERVED))
        else:
            continue
        if alias not in merged:
            merged[alias] = len(extended)
            extended.append(alias)
        target[code] = merged[alias]
    if not merged:
        return codes, calls
    codes = codes.copy()
    codes[crashed] = target[codes[crashed]]
    return codes, extended
