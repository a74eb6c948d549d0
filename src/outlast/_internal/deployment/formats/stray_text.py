"""Finds text that a reader overlooks, but that a program takes for part of a name or a value."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.formats.text import QUOTED, without_comment
from outlast._internal.deployment.formats.yaml import line_with_no_break_space

_NO_BREAK_SPACE: Final = "a no-break space (U+00A0), which only looks like a space"
_YAML_FORMATS: Final = ("patroni", "patronictl", "etcd", "vip-manager", "compose")
_PROSE: Final = re.compile(r"(?<!\S)(?:!|//|Description=|(?:description|show-desc|realm) ).*")
_PASTED: Final = (
    (r"^[ \t]*+[\w.%*-]*+[ \t]*+=?[ \t]*+\u00a0[^\S\n]*+\S", _NO_BREAK_SPACE, True),
    (r"\u00a0", _NO_BREAK_SPACE, False),  # Inside a value, such as a password, it may be intended.
    (r"\x1b\[", "a terminal's colour codes", False),
    (r"^```", "a Markdown code fence", False),
)
"""What pasting leaves outside comments and quotes: a pattern, a description, and whether it is certainly wrong."""
_LITERAL_SETTINGS: Final = {
    "unit": r"User|Group|Type|Restart|KillMode|\w+Sec",
    "zookeeper": r"tickTime|\w+Port|\w+Limit|\w+Dir|server\.\d+",
}
"""The settings whose value is the whole rest of the line, in the formats that have no rule of their own for that."""


class StrayText(NamedTuple):
    """A line with stray text, and a description of that text."""

    line: int
    what: str
    is_certain: bool


@parsed_once
def stray_text(text: str, kind: str) -> StrayText | None:
    """Return the most serious stray text in a file of some format, or None."""
    if kind in _YAML_FORMATS:
        line = line_with_no_break_space(text)
        return StrayText(line, _NO_BREAK_SPACE, True) if line else None
    code = "\n".join(QUOTED.sub("''", without_comment(_PROSE.sub("", line))) for line in text.split("\n"))
    for pattern, what, is_certain in _PASTED:
        if found := re.search(pattern, code, re.MULTILINE):
            return StrayText(code.count("\n", 0, found.start()) + 1, what, is_certain)
    names = _LITERAL_SETTINGS.get(kind)
    if names and (found := re.search(rf"""(?m)^[ \t]*+(?:{names}) *= *+(?:(["'])|.*[ \t]#)""", text)):
        what = "quotes around its value" if found[1] else "a comment after its value"
        return StrayText(text.count("\n", 0, found.start()) + 1, what, False)
    return None
