"""Formats the advice that a report gives for the user's program.

Advice is plain text. Indented lines are code, other lines are prose, and a blank line before prose starts the
advice for another cause.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import Final

_CODE: Final = re.compile(r"^( .*(?:\n+ .*)*)", re.MULTILINE)
_BETWEEN_CAUSES: Final = re.compile(r"\n\n(?=\S)")


def advice_parts(advice: str) -> Iterator[tuple[bool, str]]:
    """Split advice into ``(is_code, text)`` pairs. Code is dedented, so that it can be pasted."""
    for index, part in enumerate(_CODE.split(advice)):
        if index % 2:
            yield True, textwrap.dedent(part)
        else:
            yield from ((False, line) for line in part.splitlines() if line)


def pasteable(advice: str) -> str:
    """Return advice as plain text, with the code dedented and surrounded by blank lines."""
    lines = (f"\n{text}\n" if is_code else text for is_code, text in advice_parts(advice))
    return "\n".join(lines)


def without_repeats(advice_of_findings: Iterable[str]) -> Iterator[str]:
    """Yield each finding's advice. A part that an earlier finding already shows is replaced by a reference to it."""
    first_given: dict[str, int] = {}
    for number, advice in enumerate(advice_of_findings, 1):
        texts = []
        for text in filter(None, _BETWEEN_CAUSES.split(advice)):
            first = first_given.setdefault(text, number)
            texts.append(text if first == number else f"Follow the advice under finding {first}.")
        yield "\n\n".join(dict.fromkeys(texts))
