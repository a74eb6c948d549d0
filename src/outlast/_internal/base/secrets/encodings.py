"""Decodes the parts of a message that are quoted for JSON, CSV or a URL, or coloured for a terminal."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from outlast._internal.base.secrets.source import SecretPlace, SourceText


class Decoded(NamedTuple):
    """A part of a message with one layer of escapes removed.

    Attributes:
        starts: Where each character of ``text`` starts in the message.
        ends: Where each character of ``text`` ends in the message.
    """

    text: str
    starts: list[int]
    ends: list[int]

    def in_message(self, place: SecretPlace) -> SecretPlace:
        """Convert a position in ``text`` to the position in the message."""
        return place._replace(start=self.starts[place.start], end=self.ends[place.end - 1])


class _Encoding(NamedTuple):
    """One way to embed a text in a message.

    Attributes:
        cue: A string that every escape contains.
        part: A pattern whose first group is the embedded text.
        decode: Returns the character that an escape stands for, or "".
    """

    cue: str
    part: str
    escape: re.Pattern[str]
    decode: Callable[[str], str]


_JSON: Final = _Encoding(
    "\\",
    r'"((?>(?:\\.|[^"\\\n]++)*))"?',
    re.compile(r'\\(?:["\\/nrt]|u[0-9a-fA-F]{4})'),
    lambda escape: json.loads(f'"{escape}"'),
)
_CSV: Final = _Encoding('""', r'"((?>(?:""|[^"\n]++)*))"?', re.compile('""'), lambda _escape: '"')
_URL: Final = _Encoding(
    "%", r"([\w%.~+-]++)", re.compile("%[2-7][0-9a-fA-F]"), lambda escape: chr(int(escape[1:], 16))
)
_COLOUR: Final = _Encoding("\x1b", r"(.+)", re.compile(r"\x1b\[[\d;]{,20}m"), lambda _escape: "")


def decoded_parts(source: SourceText) -> Iterator[Decoded]:
    """Yield each part of a message that has escapes, without them."""
    for encoding in (_JSON, _CSV, _URL, _COLOUR):
        if encoding.cue not in source.text:
            continue
        for part in source.matches(encoding.part, [encoding.cue]):
            if encoding.escape.search(part[1]):
                yield _decoded(source.text, *part.span(1), encoding)


def _decoded(message: str, position: int, end: int, encoding: _Encoding) -> Decoded:
    pieces: list[str] = []
    starts: list[int] = []
    ends: list[int] = []

    def copy(start: int, stop: int) -> None:
        pieces.append(message[start:stop])
        starts.extend(range(start, stop))
        ends.extend(range(start + 1, stop + 1))

    for escape in encoding.escape.finditer(message, position, end):
        copy(position, escape.start())
        if character := encoding.decode(escape[0]):
            pieces.append(character)
            starts.append(escape.start())
            ends.append(escape.end())
        position = escape.end()
    copy(position, end)
    return Decoded("".join(pieces), starts, ends)
