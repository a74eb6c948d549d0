"""Splits an env file into statements, with Compose's grammar. That differs from the dotenv libraries'.

Source: Compose specification, "Env_file format"; the package dotenv of compose-go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from outlast._internal.base.errors import ConfigError

_BLANK: Final = r"[\t\v\f \x85\xa0]"
_GAP: Final = re.compile(r"(?>(?:\s++|#[^\n]*+)*)")
_NAME: Final = re.compile(
    rf"(?:export{_BLANK}++)?(?P<name>[\w.\[\]-]*+){_BLANK}*+(?:(?P<sign>[=:]){_BLANK}*+|\n|\Z)"
)
_VALUE: Final = re.compile(
    r"""'(?P<single>(?>(?:[^'\\]|\\.)*))'|"(?P<double>(?>(?:[^"\\]|\\.)*))"|(?!['"])(?P<bare>[^\n]*+)""",
    re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(0[0-3][0-7]{2}|.)", re.DOTALL)
_ESCAPED: Final = {
    "a": "\a",
    "b": "\b",
    "f": "\f",
    "n": "\n",
    "r": "\r",
    "t": "\t",
    "v": "\v",
    "$": "$$",
    '"': '"',
    "\\": "\\",
}


class EnvStatement(NamedTuple):
    """A variable of an env file.

    Attributes:
        value: The text without its quotes and escapes, or None if the variable comes from the environment.
        is_literal: Whether a dollar sign in the value stays as it is.
    """

    line: int
    name: str
    value: str | None
    is_literal: bool = False


def statements(text: str, file: str) -> Iterator[EnvStatement]:
    """Yield a file's statements. Another may follow a closing quote. Raises ConfigError where Compose would. O(n)."""
    line, counted = 1, 0
    position = _after_gap(text, 0)
    while position < len(text):
        line += text.count("\n", counted, position)
        counted = position
        name = _NAME.match(text, position)
        if name is None:
            hint = "write one NAME=value on each line, and start a comment with #"
            raise ConfigError(
                "Compose rejects this line, which is not an assignment", file=file, line=line, hint=hint
            )
        if not name["sign"]:
            yield EnvStatement(line, name["name"], None)
            position = _after_gap(text, name.end())
            continue
        value = _VALUE.match(text, name.end())
        if value is None:
            raise ConfigError("the value has an unclosed quote", file=file, line=line, key=name["name"][:200])
        if name["name"]:
            yield EnvStatement(line, name["name"], _unquoted(value), is_literal=value["single"] is not None)
        position = _after_gap(text, value.end())


def raw_statements(text: str, _file: str) -> Iterator[EnvStatement]:
    """Yield the statements of a file with ``format: raw``, in which each line is one."""
    for line, content in enumerate(text.split("\n"), start=1):
        name, sign, value = content.lstrip().partition("=")
        if name and not name.startswith("#"):
            yield EnvStatement(line, name, value if sign else None, is_literal=True)


def _after_gap(text: str, position: int) -> int:
    gap = _GAP.match(text, position)
    return gap.end() if gap else position


def _unquoted(value: re.Match[str]) -> str:
    if value["single"] is not None:
        return value["single"].replace("\\'", "'")
    if value["double"] is not None:
        return _ESCAPE.sub(_unescaped, value["double"])
    return value["bare"].partition(" #")[0].rstrip()


def _unescaped(escape: re.Match[str]) -> str:
    is_octal = len(escape[1]) > 1
    return chr(int(escape[1], 8)) if is_octal else _ESCAPED.get(escape[1], escape[0])
