"""Parses env files, which contain shell-style assignments. Variables are not expanded."""

from __future__ import annotations

import re
from collections.abc import Container, Iterator

from outlast._internal.base.config.formats.templates import placeholder_on_line, unfilled
from outlast._internal.base.errors import ConfigError

_DOUBLE_QUOTED = r'"(?P<double>(?>(?:[^"\\]|\\.)*))"'
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r"}
_ASSIGNMENT = re.compile(r"\s*(?:export\s+)?(?P<key>[A-Za-z_][A-Za-z0-9_.-]*)\s*=(?P<rest>.*)")
_QUOTED_LINES = re.compile(rf"(?ms)[ \t]*(?:'[^']*+'|{_DOUBLE_QUOTED})[ \t\r]*(?:#[^\n]*)?$")
_VALUE = re.compile(
    rf"""\s*(?:'(?P<single>[^']*)'           # as it stands
        |{_DOUBLE_QUOTED}                    # with escapes
        |(?P<bare>(?!(?<=\s)\#)[^\s'"](?:.*?\S)??)?  # up to a blank before a comment, or the end
        )\s*(?:(?<=\s)\#.*)?""",
    re.VERBOSE | re.DOTALL,
)


def parse_env(text: str, *, file: str, wanted: Container[str] | None = None) -> dict[str, tuple[str, int]]:
    """Return each key with its value and 1-based line. Raises ConfigError for a line that is not an assignment.

    Args:
        text: The file's content.
        file: The file's name, for errors.
        wanted: The keys whose values are read, or None for all keys. Any other key is assumed to belong to another
            program and gets the value "". Such a key may be repeated, and its quoted value may span lines.
    """
    values: dict[str, tuple[str, int]] = {}
    for number, line, assignment in _statements(text):
        if assignment is None:
            if placeholder := placeholder_on_line(line, 1):
                raise unfilled(placeholder, file=file, line=number)
            hint = "write one KEY=value per line"
            raise ConfigError("invalid assignment", file=file, line=number, hint=hint)
        key, rest = assignment["key"], assignment["rest"]
        if wanted is not None and key not in wanted:
            values.setdefault(key, ("", number))
            continue
        if key in values:
            raise ConfigError(f"already set on line {values[key][1]}", file=file, key=key, line=number)
        values[key] = (_value(rest.removesuffix("\r"), file, key, number), number)
    return values


def _statements(text: str) -> Iterator[tuple[int, str, re.Match[str] | None]]:
    """Yield the number, the text and any assignment of each line that is not a comment or inside a quoted value."""
    end = skip_to = 0
    for number, line in enumerate(text.split("\n"), start=1):
        start, end = end, end + len(line) + 1
        if start < skip_to or not line.strip() or line.lstrip().startswith("#"):
            continue
        assignment = _ASSIGNMENT.fullmatch(line)
        if assignment and (quoted := _QUOTED_LINES.match(text, start + assignment.start("rest"))):
            skip_to = quoted.end()
        yield number, line, assignment


def _value(text: str, file: str, key: str, line: int) -> str:
    match = _VALUE.fullmatch(text)
    if match is None:
        hint = "close the quote on the same line, and put nothing but a comment after it"
        raise ConfigError("cannot parse the value", file=file, key=key, line=line, hint=hint)
    value = match["single"]
    if match["double"] is not None:
        value = re.sub(r"\\(.)", lambda escape: _ESCAPES.get(escape[1], escape[1]), match["double"])
    value = value if value is not None else match["bare"] or ""
    if any(ord(character) < 32 for character in value):
        raise ConfigError("the value contains a control character", file=file, key=key, line=line)
    return value
