"""The syntax that all env file dialects share: lines, comments, ``export`` and quotes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

DOUBLE_QUOTED: Final = r'"(?P<double>(?>(?:[^"\\]|\\.)*))"'
ESCAPES: Final = {"n": "\n", "t": "\t", "r": "\r"}


class EnvEntry(NamedTuple):
    """An entry in an env file.

    Attributes:
        key: The variable's name, or None if the line is not an assignment.
        rest: The rest of the line after the separator, or None if there is no separator.
        single: The text between the quotes, if the value is in single quotes.
        double: The text between the quotes, if the value is in double quotes. Escapes are not yet resolved.
    """

    line: int
    text: str
    key: str | None = None
    rest: str | None = None
    single: str | None = None
    double: str | None = None


def env_entries(
    text: str, *, blank: str, key: str, separator: str, in_single: str, after_quote: str = ""
) -> Iterator[EnvEntry]:
    """Yield the entries of a file. A quoted value may span lines.

    The keyword arguments are the regular expressions that define the dialect.
    """
    assignment = re.compile(rf"{blank}*(?:export{blank}+)?({key}){blank}*(?:{separator}(.*))?")
    quotes = re.compile(rf"(?ms)[ \t]*(?:'(?P<single>(?>(?:{in_single})*))'|{DOUBLE_QUOTED}){after_quote}")
    end = skip_to = 0
    for number, line in enumerate(text.split("\n"), start=1):
        start, end = end, end + len(line) + 1
        if start < skip_to or not line.strip() or line.lstrip().startswith("#"):
            continue
        found = assignment.fullmatch(line)
        if found is None:
            yield EnvEntry(number, line)
        elif found[2] and (quoted := quotes.match(text, start + found.start(2))):
            skip_to = quoted.end()
            yield EnvEntry(
                number, text[start:skip_to], found[1], found[2], quoted["single"], quoted["double"]
            )
        else:
            yield EnvEntry(number, line, found[1], found[2])
