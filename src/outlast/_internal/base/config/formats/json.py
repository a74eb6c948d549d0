"""Parses JSON and records the line of each key.

The standard library parses the scalars. Objects and arrays are parsed here, because the standard library keeps
no positions and silently accepts duplicate keys. Source: RFC 8259.
"""

from __future__ import annotations

import json
import re
from bisect import bisect_right

from outlast._internal.base.config.formats.base import (
    DEPTH_MAX,
    INT_DIGITS_MAX,
    TOO_LARGE,
    Lines,
    Path,
    ReadError,
)

_SPACE = re.compile(r"[ \t\n\r]*")


def parse_json(text: str) -> tuple[object, Lines]:
    """Return a JSON document's value (None if it is empty) and the line of each key. Raises ReadError."""
    return _Reader(text).document()


def _refuse(constant: str) -> object:
    raise ValueError(f"{constant} is not a JSON number")


def _integer(digits: str) -> int:
    if len(digits) > INT_DIGITS_MAX:
        raise ReadError(TOO_LARGE)
    return int(digits)


class _Reader:
    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0
        self._newlines = [match.start() for match in re.finditer("\n", text)]
        self._decoder = json.JSONDecoder(parse_constant=_refuse, parse_int=_integer)
        self._lines: Lines = {}

    def document(self) -> tuple[object, Lines]:
        if not self._peek():
            return None, self._lines
        value = self._value(())
        if self._peek():
            raise self._error("unexpected text after the end of the JSON document")
        return value, self._lines

    def _value(self, path: Path) -> object:
        if len(path) > DEPTH_MAX:
            raise self._error(f"nested more than {DEPTH_MAX} levels deep")
        start = self._peek()
        if start == "{":
            return self._object(path)
        if start == "[":
            return self._array(path)
        return self._scalar()

    def _object(self, path: Path) -> dict[str, object]:
        mapping: dict[str, object] = {}
        self._at += 1
        while self._peek() != "}":
            if mapping:
                self._expect(",")
            if self._peek() != '"':
                raise self._error("expected a key in double quotes")
            line = self._line()
            key = str(self._scalar())
            if key in mapping:
                raise ReadError(f"duplicate key {key[:40]!r}", line)
            self._lines[(*path, key)] = line
            self._expect(":")
            mapping[key] = self._value((*path, key))
        self._at += 1
        return mapping

    def _array(self, path: Path) -> list[object]:
        items: list[object] = []
        self._at += 1
        while self._peek() != "]":
            if items:
                self._expect(",")
                self._peek()
            self._lines[(*path, len(items))] = self._line()
            items.append(self._value((*path, len(items))))
        self._at += 1
        return items

    def _scalar(self) -> object:
        try:
            value, self._at = self._decoder.raw_decode(self._text, self._at)
        except json.JSONDecodeError as error:
            self._at = error.pos
            raise self._error(f"invalid JSON: {error.msg}") from error
        except ReadError as error:
            raise self._error(error.message) from error
        except ValueError as error:  # _refuse rejected NaN or Infinity
            raise self._error(f"invalid JSON: {error}") from error
        return value

    def _peek(self) -> str:
        """Skip whitespace and return the next character, or "" at the end of the text."""
        match = _SPACE.match(self._text, self._at)
        self._at = match.end() if match else self._at
        return self._text[self._at : self._at + 1]

    def _expect(self, character: str) -> None:
        if self._peek() != character:
            raise self._error(f"expected {character!r}")
        self._at += 1

    def _line(self) -> int:
        return bisect_right(self._newlines, self._at - 1) + 1

    def _error(self, message: str) -> ReadError:
        return ReadError(message, self._line())
