"""The syntax of ``synchronous_standby_names``. Source: PostgreSQL's syncrep_gram.y."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

_NAME: Final = r'"(?:[^"]|"")*"|[^\s",()]+'
_LIST: Final = rf"(?:{_NAME})(?:\s*,\s*(?:{_NAME}))*"
_COUNT: Final = r"\s*(?:((?i:first|any))\s+)?([0-9]{1,9})\s*\("
VALID_NAMES: Final = re.compile(rf"{_COUNT}\s*{_LIST}\s*\)|{_LIST}")


@dataclass(frozen=True, slots=True)
class StandbyNames:
    """A value of ``synchronous_standby_names``: commits wait for ``count`` of ``names``, any of them if ``quorum``."""

    quorum: bool
    count: int
    names: tuple[str, ...]


def standby_names(text: str) -> StandbyNames:
    """Return what the setting means, without validating it. An empty one has a count of 0."""
    head = re.match(_COUNT, text)
    listed = re.findall(_NAME, text[head.end() :] if head else text)
    names = tuple(name[1:-1].replace('""', '"') if name[0] == '"' else name for name in listed)
    method, count = head.groups("") if head else ("", "1" if names else "0")
    return StandbyNames(method.lower() == "any", int(count), names)
