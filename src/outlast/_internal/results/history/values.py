"""Hashable forms of the values in other tools' histories, with the equality rules of their source languages.

Python treats ``True``, ``1`` and ``1.0`` as the same key, but in a history they are three different values.
"""

from __future__ import annotations

import json
import re
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, Final

SET_KEY: Final = "'#{}"
"""The key that marks a JSON map as a set: ``{SET_KEY: [members]}``. A plain list would be mistaken for a vector.

The marker cannot be mistaken for an EDN symbol, because no symbol has this spelling.
"""
_WORD: Final = re.compile(r"""(?:[:']|[^\W\d])[^\s,()\[\]{}"]*""")
_CONSTANTS: Final = frozenset({"nil", "true", "false", "nan", "inf", "unknown"})


@dataclass(frozen=True, slots=True)
class Atom:
    """A boolean or a float, stored as text so that it never equals an integer."""

    text: str

    def __str__(self) -> str:
        return self.text


class Entries(frozenset[tuple[Any, Hashable]]):
    """An immutable, hashable map, stored as a frozenset of (key, value) pairs."""

    __slots__ = ()


def freeze(value: Any) -> Hashable:
    """Convert a decoded JSON value to a hashable one. O(size).

    Integers, strings and None are unchanged. Lists become tuples, maps become ``Entries``, and booleans and
    floats become ``Atom``.
    """
    kind = type(value)
    if kind is int or kind is str:
        return value  # type: ignore[no-any-return]
    if isinstance(value, bool):
        return Atom("true" if value else "false")
    if isinstance(value, float):
        return Atom(str(value + 0.0))  # adding 0.0 normalises -0.0 to 0.0
    if isinstance(value, list | tuple):
        return tuple(freeze(item) for item in value)
    if isinstance(value, dict):
        return Entries((key, freeze(item)) for key, item in value.items())
    return value  # type: ignore[no-any-return]


def written(value: Any) -> str:
    """Format a decoded or frozen value for a message, in a notation close to EDN.

    Different values never look the same. A string is quoted unless it is a plain word, so ``4`` and ``"4"``
    differ.
    """
    if value is None:
        return "nil"
    if isinstance(value, str):
        is_word = _WORD.fullmatch(value) and value not in _CONSTANTS
        has_quotes = value[:2] in ('":', "\"'") and value.endswith('"')
        return value if is_word or has_quotes else json.dumps(value, ensure_ascii=False)
    if isinstance(value, list | tuple):
        return f"[{' '.join(map(written, value))}]"
    if isinstance(value, dict | Entries):
        entries = dict(value)
        if set(entries) == {SET_KEY}:
            return _written_set(entries[SET_KEY])
        pairs = sorted(f"{written(map_key(key))} {written(item)}" for key, item in entries.items())
        return "{" + ", ".join(pairs) + "}"
    return _written_set(value) if isinstance(value, frozenset) else str(freeze(value))


def _written_set(members: Any) -> str:
    """Format the members of a set for a message, with the integers first and in numeric order."""
    numbers = sorted(member for member in members if type(member) is int)
    others = sorted(written(member) for member in members if type(member) is not int)
    return "#{" + " ".join([*map(str, numbers), *others]) + "}"


def map_key(text: str) -> Hashable:
    """Convert a key of a decoded JSON map to a hashable value, as ``freeze`` does.

    JSON allows only strings as keys, so a key of any other type was stored as JSON text and is decoded here.
    """
    try:
        return freeze(json.loads(text))
    except ValueError:
        return text
