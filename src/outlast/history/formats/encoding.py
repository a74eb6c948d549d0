"""Turns the values of a foreign history into what ops hold: an integer, or JSON text.

JSON has no sets and only text keys. Equal values must still become equal, and different ones stay different.
"""

from __future__ import annotations

import json
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from outlast.history.formats.edn import Members, member_order
from outlast.history.op import NONE
from outlast.history.values import SET_KEY, freeze

I64_MAX: Final = int(np.iinfo(np.int64).max)
_STORING: Final = frozenset(
    {"add", "remove", "write", "cas", "put", "append", "enqueue", "push", "send", "txn"}
)
"""Functions that store their value, or values within it."""


def encode_value(value: Any) -> tuple[int, str | None]:
    """Return (value, payload): an integer as itself, nil as (NONE, None), all else as JSON text.

    A set becomes a sorted list. Keys of maps that are no strings are written as JSON, and strings that read as JSON
    in quotes, so that 1 and "1" stay two keys. O(size).
    """
    return _Encoder().encode(value)


def encode_values(functions: Sequence[str], values: Sequence[Any]) -> list[tuple[int, str | None]]:
    """Return each op's value as ``encode_value`` does, given each op's function.

    In a history that stores sets as values, a set becomes ``{SET_KEY: [members]}`` and so differs from a vector. The
    set that a read of a set or a drain of a queue returns is the answer itself, and stays a list. O(size).
    """
    storing, asking = _Encoder(), _Encoder()
    pairs = list(zip(functions, values, strict=True))
    encoded = [(storing if f in _STORING else asking).encode(value) for f, value in pairs]
    if not storing.saw_set:
        return encoded
    listing = {"drain", "read"} if "add" in functions else {"drain"}
    marking = _Encoder(marks_sets=True)
    return [
        marking.encode(_sorted(value) if f in listing and isinstance(value, frozenset | Members) else value)
        for f, value in pairs
    ]


def frozen_key(key: Any) -> Hashable:
    """Return the key of an op as something hashable that equals only the same key."""
    if type(key) is int or isinstance(key, str):
        return key
    return freeze(_Encoder(marks_sets=True).plain(key))


@dataclass(slots=True)
class _Encoder:
    """marks_sets: whether a set becomes a map with SET_KEY instead of a list. saw_set: whether it has met one."""

    marks_sets: bool = False
    saw_set: bool = False

    def encode(self, value: Any) -> tuple[int, str | None]:
        """Return (value, payload)."""
        if value is None:
            return NONE, None
        if type(value) is int and -I64_MAX < value < I64_MAX:
            return value, None
        try:
            text = json.dumps(value, separators=(",", ":"))
        except TypeError:
            text = "{"
        if "{" in text or self.marks_sets:
            text = json.dumps(self.plain(value), default=str, separators=(",", ":"))
        return NONE, text

    def plain(self, value: Any) -> Any:
        """Return a value without sets and with text keys."""
        if isinstance(value, dict):
            return {self._text_key(key): self.plain(item) for key, item in value.items()}
        if isinstance(value, frozenset | set | Members):
            self.saw_set = True
            members = [self.plain(member) for member in _sorted(value)]
            return {SET_KEY: members} if self.marks_sets else members
        if isinstance(value, list | tuple):
            return [self.plain(item) for item in value]
        return value

    def _text_key(self, key: Any) -> str:
        if not isinstance(key, str):
            return json.dumps(self.plain(key), default=str, separators=(",", ":"), sort_keys=True)
        try:
            json.loads(key)
        except ValueError:
            return key
        return json.dumps(key)


def _sorted(members: Any) -> list[Any]:
    return sorted(members, key=member_order)
