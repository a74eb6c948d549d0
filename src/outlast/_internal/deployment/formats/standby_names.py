"""The syntax of ``synchronous_standby_names``. Source: PostgreSQL's syncrep_gram.y."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

_NAME: Final = r'"(?:[^"]|"")*"|[^\s",()]+'
_LIST: Final = rf"(?:{_NAME})(?:\s*,\s*(?:{_NAME}))*"
_COUNT: Final = r"\s*(?:((?i:first|any))\s+)?([0-9]{1,9})\s*\("
VALID_NAMES: Final = re.compile(rf"{_COUNT}\s*{_LIST}\s*\)|{_LIST}")
_BARE_NAME: Final = re.compile(
    r"(?!(?i:any|first)$)(?:[^\W\d]|[^\x00-\x7f])(?:[\w$]|[^\x00-\x7f])*|[0-9]+|\*"
)


@dataclass(frozen=True, slots=True)
class StandbyNames:
    """A parsed value of ``synchronous_standby_names``.

    Attributes:
        quorum: Whether any ``count`` standbys will do (ANY), as opposed to the first ones in the list (FIRST).
        count: The number of standbys that a commit waits for.
        names: The names of the candidate standbys, without quotes.
    """

    quorum: bool
    count: int
    names: tuple[str, ...]


def standby_names(text: str) -> StandbyNames:
    """Parse a value of ``synchronous_standby_names`` without validating it. An empty value has a count of 0."""
    head = re.match(_COUNT, text)
    listed = re.findall(_NAME, text[head.end() :] if head else text)
    names = tuple(name[1:-1].replace('""', '"') if name[0] == '"' else name for name in listed)
    method, count = head.groups("") if head else ("", "1" if names else "0")
    return StandbyNames(method.lower() == "any", int(count), names)


def is_valid_list(text: str) -> bool:
    """Return whether PostgreSQL accepts a value of ``synchronous_standby_names``.

    Unlike ``VALID_NAMES``, this function also checks that the names that need quotes have them.
    """
    if not text:
        return True
    if not VALID_NAMES.fullmatch(text) or standby_names(text).count < 1:
        return False
    head = re.match(_COUNT, text)
    listed = re.findall(_NAME, text[head.end() :] if head else text)
    return all(name.startswith('"') or _BARE_NAME.fullmatch(name) for name in listed)
