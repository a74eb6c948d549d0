"""Counts the lines of a program's output by their words, so that numbers and IDs do not set lines apart."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.control.tolerance import REGULAR_SECONDS, START_UP_S
from outlast._internal.postgres.application.control.trace import ActivityTrace, Measure, MeasuredSeconds
from outlast._internal.results.history.comparison import MeasureKind
from outlast._internal.results.history.steady_state import ErrorSeries

_LINES_MAX: Final = 200
"""The most lines that are read at once. They stand for the rest."""
_WORDS_MAX: Final = 16
_QUOTED_CHARS: Final = 200
_ERRORS_KEPT: Final = 8
_COLOUR: Final = re.compile(r"\x1b\[[\d;]*m")
_WORD: Final = re.compile(r"\b[^\W\d]+\b")
_VALUES: Final = re.compile(
    r"[a-f]{4,}|[mnuµ]?s|none|null|nil|undefined|[ap]m|mon|tue|wed|thu|fri|sat|sun"
    r"|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec"
)
"""Matches the words that are parts of values: of a UUID, a duration, an empty field or a timestamp."""
_TROUBLE: Final = re.compile(
    r"\w*(?:error|exception|fail|fatal|panic|timeout|timed|refused|closed|unable|unavailable|cannot)\w*|could not"
)


def words_of(text: str) -> str:
    """Return the first distinct words of a text, without those that contain a digit."""
    words = [word for word in _WORD.findall(text[:1000].lower()) if not _VALUES.fullmatch(word)]
    return " ".join(list(dict.fromkeys(words))[:_WORDS_MAX])


def count_lines(
    trace: ActivityTrace, text: str, at_ns: int, labels: Collection[str], secrets: Sequence[str]
) -> None:
    """Add new output to a trace. Indented lines, such as those of a stack trace, only continue another.

    Args:
        labels: The names of the program's processes. They are dropped, because work may move between processes.
    """
    lines = text.splitlines()
    read = redacted_log(_COLOUR.sub("", "\n".join(lines[-_LINES_MAX:])), secrets).splitlines()
    counts, examples = Counter[str](), {}
    for line in read:
        label, _, rest = line.partition(": ")
        own = rest if label in labels else line
        if not own.startswith(("  ", "\t")) and (words := words_of(own)):
            counts[words] += 1
            examples[words] = line[:_QUOTED_CHARS]
    for words, count in counts.items():
        trace.count(MeasureKind.OUTPUT, words, at_ns, count * len(lines) / len(read), examples[words])


class UsualOutput:
    """What a program prints without a fault: in the control, and in its own run before the fault."""

    def __init__(self, own: MeasuredSeconds, control: MeasuredSeconds, fault: int) -> None:
        lines = {
            name: values[:fault]
            for name, values in own.named(MeasureKind.OUTPUT).items()
            if values[:fault].any()
        }
        lines |= control.named(MeasureKind.OUTPUT)
        self._words = {word for name in lines for word in name.split()}
        self._lines = set(lines)
        self._recurring = [
            name.split() for name, values in lines.items() if np.count_nonzero(values) >= REGULAR_SECONDS
        ]

    def knows(self, line: str) -> bool:
        return line in self._lines

    def shorter_forms(self, line: str) -> Iterator[str]:
        """Yield the usual lines to which a new line only adds words."""
        words = line.split()
        for usual in () if self.knows(line) else self._recurring:
            if len(usual) > 1 and usual[0] == words[0] and set(usual) <= set(words):
                yield " ".join(usual)

    def suspicious_after(self, line: str) -> int | None:
        """Return in how many seconds a line must appear to raise a doubt, or None if it never does."""
        words = line.split()
        if troubles := " ".join(_TROUBLE.findall(line)).split():
            return REGULAR_SECONDS if self._words.issuperset(troubles) else 1
        return None if self._words.issuperset(words) else REGULAR_SECONDS + 1


def recurring_errors(
    own: MeasuredSeconds, examples: Mapping[Measure, str], fault_ns: int
) -> Iterator[ErrorSeries]:
    """Yield the errors that a program has printed repeatedly since a fault and not before, the latest first."""
    fault, found = own.age_at(fault_ns), []
    for name, values in own.named(MeasureKind.OUTPUT).items():
        times_ns = ((own.start_s + np.flatnonzero(values)) * NS_PER_S).tolist()
        is_new = not values[START_UP_S : max(0, fault)].any()
        if is_new and len(times_ns) >= ErrorSeries.REPEATED and _TROUBLE.search(name):
            line = examples[MeasureKind.OUTPUT, name]
            found.append(ErrorSeries("", line, times_ns[0], times_ns[-1], len(times_ns), times_ns[-1]))
    yield from sorted(found, key=lambda series: series.until_ns, reverse=True)[:_ERRORS_KEPT]
