"""Splits a line of haproxy.cfg into words, and reads the times and addresses among them.

Source: HAProxy's tools.c (parse_line, parse_time_err and str2sa_range).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

VARIABLE: Final = re.compile(
    r"\$(?:(?P<bare>[A-Za-z_]\w*)|\{(?P<name>\.?\w+)(?P<splits>\[\*\])?(?:-(?P<default>[^}$]*))?\})"
)
Lookup = Callable[[re.Match[str]], str]
"""Returns the text that replaces a match of ``VARIABLE``."""

_PIECE: Final = re.compile(r"""'[^']*+'|"(?>(?:[^"\\]|\\.)*)"|(?>(?:[^\s'"#\\]|\\.?)+)""", re.ASCII)
_WORD_OR_END: Final = re.compile(rf"""(?>(?:{_PIECE.pattern})+)|(?P<comment>#)|(?P<quote>['"])""", re.ASCII)
_ESCAPE: Final = re.compile(r"""\\(?P<escaped>[ \\#'"$nrt]|x[0-9A-Fa-f]{2})""")
_ESCAPE_OR_VARIABLE: Final = re.compile(f"{_ESCAPE.pattern}|{VARIABLE.pattern}")
_CONTROLS: Final = {"n": "\n", "r": "\r", "t": "\t"}
_WORD_BREAK: Final = "\0"
_TIME: Final = re.compile(r"([0-9]{1,18})(?:(us|ms|s|m|h|d).*)?")
"""Matches a time value. Letters after the unit, as in ``5min``, are allowed because HAProxy 3.0 only warns of them."""
_UNIT_S: Final = {"us": 1e-6, "ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_TCP_PREFIX: Final = re.compile(r"^(?:(?:stream\+)?(?:ip|ipv4|ipv6)|(?:mp)?tcp[46]?)@")


class UnclosedQuoteError(Exception):
    """Raised for a line with an unclosed quote."""


def written_words(line: str) -> list[re.Match[str]]:
    """Return a line's words as they are written, without its comment. Raises UnclosedQuoteError."""
    words = []
    for match in _WORD_OR_END.finditer(line):
        if match["comment"]:
            break
        if match["quote"]:
            raise UnclosedQuoteError
        words.append(match)
    return words


def split_words(line: str, lookup: Lookup = lambda variable: variable[0]) -> list[str]:
    """Return a line's words without quotes and escapes. Raises UnclosedQuoteError.

    Args:
        lookup: Expands the variables between double quotes. The default leaves them as they are.
    """
    words: list[str] = []
    for word in written_words(line):
        text = "".join(_unquoted(piece, lookup) for piece in _PIECE.findall(word[0]))
        words += filter(None, text.split(_WORD_BREAK))
    return words


def _unquoted(piece: str, lookup: Lookup) -> str:
    def replacement(match: re.Match[str]) -> str:
        if escaped := match["escaped"]:
            return chr(int(escaped[1:], 16)) if escaped[0] == "x" else _CONTROLS.get(escaped, escaped)
        value = lookup(match)
        return _WORD_BREAK.join(value.split()) if match["splits"] else value

    if piece[0] == "'":
        return piece[1:-1]
    if piece[0] == '"':
        return _ESCAPE_OR_VARIABLE.sub(replacement, piece[1:-1])
    return _ESCAPE.sub(replacement, piece)


def seconds_of(time: str) -> float | None:
    """Convert an HAProxy time value to seconds, or return None if it is invalid. The default unit is milliseconds."""
    found = _TIME.fullmatch(time)
    return round(int(found[1]) * _UNIT_S[found[2] or "ms"], 6) if found else None


def time_of(seconds: float) -> str:
    """Format a time for haproxy.cfg: in seconds if it is a whole number of seconds, or else in milliseconds."""
    milliseconds = max(1, round(seconds * 1000))
    return f"{milliseconds}ms" if milliseconds % 1000 else f"{milliseconds // 1000}s"


def split_address(address: str) -> tuple[str, int | None]:
    """Return the host and port of an address. A port range gives its first port, and a Unix socket gives no host."""
    address = _TCP_PREFIX.sub("", address)
    if address.startswith("/") or "@" in address:
        return "", None
    host, colon, port = address.rpartition(":")
    if not colon or port.endswith("]"):
        return address.strip("[]"), None
    number = re.fullmatch(r"([0-9]{1,5})(?:-[0-9]+)?", port)
    return host.strip("[]"), int(number[1]) if number else None
