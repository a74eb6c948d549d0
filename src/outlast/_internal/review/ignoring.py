"""Reads the comments with which a user's configuration file turns review rules off.

``# outlast: ignore RULE`` applies to its own line or, if it stands alone, to the next line of configuration.
``# outlast: ignore-file RULE`` applies to the whole file. Both take several rules, separated by commas.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.importers.base import Source
from outlast._internal.results.history.review import ReviewItem

_COMMENT: Final = re.compile(
    r"[#;!][ \t]*outlast:[ \t]*ignore(-file)?\b[ \t=:]*([\w-]*(?:[ \t]*,[ \t]*[\w-]+)*)"
)


@dataclass(frozen=True, slots=True)
class IgnoreComment:
    """One rule in an ignore comment. ``target`` is the line that the comment applies to, or None for the whole file."""

    rule: str
    file: str
    line: int
    target: int | None

    def covers(self, item: ReviewItem) -> bool:
        """Return whether this comment suppresses a finding."""
        return (item.rule, item.file) == (self.rule, self.file) and self.target in (None, item.line)


@parsed_once
def ignore_comments(source: Source) -> Sequence[IgnoreComment]:
    """Return an entry for each rule named in a file's ignore comments. A comment without a name gives the rule ""."""
    lines = source.text.split("\n") if "outlast:" in source.text else []
    comments = []
    for index, line in enumerate(lines):
        if comment := _COMMENT.search(line):
            code = (number + 1 for number in range(index, len(lines)) if _has_code(lines[number]))
            target = None if comment[1] else next(code, index + 1)
            for rule in comment[2].split(","):
                comments.append(IgnoreComment(rule.strip(), source.file, index + 1, target))
    return comments


def _has_code(line: str) -> bool:
    return line.lstrip()[:1] not in ("", "#", ";", "!")
