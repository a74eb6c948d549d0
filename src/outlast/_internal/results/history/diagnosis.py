"""The evidence that leads from a finding to a line of the user's files."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

_SPAN_KEY: Final = re.compile(r"lines\.(?P<file>.+):(?P<start>\d+),(?P<count>\d+)", re.DOTALL)


class Severity(IntEnum):
    """How bad a log line is, as its points in a ranking. ``FATAL`` is the last output of a unit that has failed."""

    INFO = 0
    WARNING = 4
    ERROR = 7
    FATAL = 11


@dataclass(frozen=True, slots=True)
class QuotedLogLine:
    """A log line that may explain a failure. It holds no secret.

    Attributes:
        at_s: When it first appeared, in seconds since the workload started.
        template: A digest of the line with its numbers, addresses and hosts masked.
        lasted_s: For how long lines of that template kept recurring.
    """

    host: str
    program: str
    at_s: float
    text: str
    template: str = ""
    severity: Severity = Severity.INFO
    lasted_s: float = 0.0
    times: int = 1

    @property
    def until_s(self) -> float:
        return self.at_s + self.lasted_s


@dataclass(frozen=True, slots=True)
class ScriptLine:
    """A line of one of the user's scripts that failed, or that stopped a service.

    Attributes:
        path: The script's path on its host.
        sentence: What the line did. It names the script, the line and the host.
        error: The line's error output.
    """

    host: str
    path: str
    line: int
    sentence: str
    error: str = ""


@dataclass(frozen=True, slots=True)
class SuspectLine:
    """A line of the user's files that may have caused a finding.

    Attributes:
        host: The host whose file it is, or "" if the file belongs to the whole cluster.
        line: The line's number. For a missing line, that of the line which it should follow.
        is_proved: Whether changing the line cured the failure in a real run.
        text: The line, or "" if it is missing or may hold a secret.
        reason: Why the line is suspected, as a sentence.
        context: The line and its neighbours, by number, without those that may hold a secret.
    """

    host: str
    file: str
    line: int
    is_proved: bool = False
    text: str = ""
    reason: str = ""
    context: tuple[tuple[int, str], ...] = ()

    @property
    def place(self) -> str:
        return f"{self.file}:{self.line}"


@dataclass(frozen=True, slots=True, order=True)
class LineSpan:
    """The ``count`` lines of a file that follow its first ``start`` lines.

    Among the settings of a fix, the value of ``key`` is the text that replaces them.
    """

    file: str
    start: int
    count: int

    @classmethod
    def from_key(cls, key: str) -> LineSpan | None:
        """Return None for the key of any other setting."""
        parts = _SPAN_KEY.fullmatch(key)
        return cls(parts["file"], int(parts["start"]), int(parts["count"])) if parts else None

    @property
    def key(self) -> str:
        return f"lines.{self.file}:{self.start},{self.count}"

    @property
    def line(self) -> int:
        """The number of the first line. For an empty span, that of the line before it."""
        return self.start + 1 if self.count else max(self.start, 1)
