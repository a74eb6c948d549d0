"""Encodes the values of another tool's history in the form that operations store: an integer, or JSON text.

JSON has no sets, and its keys must be strings. The encoding must still map equal values to equal results, and
different values to different results.
"""

from __future__ import annotations

import json
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from outlast._internal.results.history.formats.edn import Members, member_order
from outlast._internal.results.history.op import NONE
from outlast._internal.results.history.values import SET_KEY, freeze

I64_MAX: Final = int(np.iinfo(np.int64).max)
_STORING: Final = frozenset(
    {"add", "remove", "write", "cas", "put", "append", "enqueue", "push", "send", "txn"}
)
"""The functions that store their value, or parts of it, in the object under test."""


def encode_value(value: Any) -> tuple[int, str | None]:
    """Encode a value as the pair (value, payload). O(size).

    An integer of magnitude below ``I64_MAX`` becomes (integer, None), and nil becomes (NONE, None). Anything else
    becomes JSON text in the payload. A set becomes a sorted list. A map key that is not a string is written as JSON,
    and a string key that would parse as JSON is quoted, so that 1 and "1" remain different keys.
    """
    return _Encoder().encode(value)


def encode_values(functions: Sequence[str], values: Sequence[Any]) -> list[tuple[int, str | None]]:
    """Encode the value of each operation, like ``encode_value``. O(size).

    A set normally becomes a list. But a vector also becomes a list, so a written set could be confused with a written
    vector. If any operation writes a value that contains a set, each set therefore becomes ``{SET_KEY: [members]}``.
    The exception is the result of reading a set object or draining a queue. Such a result lists the collection's
    contents, so it stays a list.

    Args:
        functions: The function of each operation.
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
    """Convert an operation's key to a hashable value that is equal only to the same key."""
    if type(key) is int or isinstance(key, str):
        return key
    return freeze(_Encoder(marks_sets=True).plain(key))


@dataclass(slots=True)
class _Encoder:
    """Encodes values as integers or JSON.

    Attributes:
        marks_sets: Whether a set becomes a map with the key ``SET_KEY`` instead of a list.
        saw_set: Whether any value so far contained a set.
    """

    marks_sets: bool = False
    saw_set: bool = False

    def encode(self, value: Any) -> tuple[int, str | None]:
        """Encode a value as the pair (integer value, JSON payload). See ``encode_value``."""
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
        """Convert a value so that it has no sets and only string keys."""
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
