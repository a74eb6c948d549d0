"""Values of foreign histories as keys of dicts and sets, told apart as the languages they come from tell them apart.

Python takes ``True``, ``1`` and ``1.0`` for one key; in a history they are three values.
"""

from __future__ import annotations

import json
import re
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any, Final

SET_KEY: Final = "'#{}"
"""The only key of a map that stands for a set, where a list would be taken for a vector. No symbol is written so."""
_WORD: Final = re.compile(r"""(?:[:']|[^\W\d])[^\s,()\[\]{}"]*""")
_CONSTANTS: Final = frozenset({"nil", "true", "false", "nan", "inf", "unknown"})


@dataclass(frozen=True, slots=True)
class Atom:
    """A boolean or a float, by how it is written: equal to nothing but itself."""

    text: str

    def __str__(self) -> str:
        return self.text


class Entries(frozenset[tuple[Any, Hashable]]):
    """A frozen map: its (key, value) pairs."""

    __slots__ = ()


def freeze(value: Any) -> Hashable:
    """Return a decoded JSON value as something hashable.

    Integers, strings and None are themselves, lists become tuples, maps ``Entries``, booleans and floats
    ``Atom``. O(size).
    """
    kind = type(value)
    if kind is int or kind is str:
        return value  # type: ignore[no-any-return]
    if isinstance(value, bool):
        return Atom("true" if value else "false")
    if isinstance(value, float):
        return Atom(str(value + 0.0))  # -0.0 is 0.0
    if isinstance(value, list | tuple):
        return tuple(freeze(item) for item in value)
    if isinstance(value, dict):
        return Entries((key, freeze(item)) for key, item in value.items())
    return value  # type: ignore[no-any-return]


def written(value: Any) -> str:
    """Return a value, decoded or frozen, as messages write it: in EDN's notation, and never two values alike.

    A string is in quotes unless it is a plain word, so that ``4`` and ``"4"`` differ. O(size).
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
    """Return the members of a set as messages write them, integers first and in order."""
    numbers = sorted(member for member in members if type(member) is int)
    others = sorted(written(member) for member in members if type(member) is not int)
    return "#{" + " ".join([*map(str, numbers), *others]) + "}"


def map_key(text: str) -> Hashable:
    """Return the frozen key of a decoded map. JSON's keys are text, so all others were written as JSON."""
    try:
        return freeze(json.loads(text))
    except ValueError:
        return text
