"""Evidence for the diagnosed cause of a failed check: log lines, and why each standby was not promoted."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class QuotedLine:
    """A log line that a report quotes as evidence for the cause of a failed check.

    Attributes:
        at_s: When the line was logged, in seconds since the workload started.
        times: How often the line was logged, ignoring differences in numbers. ``text`` is the first occurrence.
    """

    at_s: float
    node: str
    log: str
    text: str
    times: int = 1

    def __str__(self) -> str:
        where = f"{self.log} on {self.node}" if self.node else self.log
        repeats = f" ({self.times} times)" if self.times > 1 else ""
        return f"{self.at_s:.1f} s  {where}: {self.text}{repeats}"


@dataclass(frozen=True, slots=True)
class StandbyReason:
    """Why one standby was not promoted.

    Attributes:
        rule: The ID of the reason, or ``unknown``.
        sentence: The reason in one sentence that names the standby.
        lines: The log lines that are the evidence for this reason.
    """

    node: str
    rule: str
    sentence: str
    lines: tuple[QuotedLine, ...] = ()
