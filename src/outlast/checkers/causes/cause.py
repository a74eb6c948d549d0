"""The cause of a finding, as it is stored and shown."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.history.documents import Documented

NOT_IDENTIFIED: Final = "cause not identified"


@dataclass(frozen=True, slots=True)
class QuotedLine:
    """A log line: the first of ``times`` that differ only in their figures. at_s: seconds into the load."""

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
class SettingChange:
    """Keys of the cluster file with new values, as ``--set`` accepts them, and what the user gives up for them."""

    settings: Mapping[str, object]
    cost: str


@dataclass(frozen=True, slots=True)
class Cause(Documented):
    """Why a finding does not pass.

    Attributes:
        rule: The id of the rule that fits, None if none does.
        sentence: The cause in one sentence.
        lines: The decisive log lines in time order. Without a rule, the first notable lines of the finding's time.
        remedy: The setting that is known to help, None if there is none.
        permanent: Whether an overloaded machine cannot have produced this cause.
        change: The remedy as settings of this run's cluster, None if it has no such form. No run has verified it.
        step: Without a rule, the step at which the failover stopped or that took longest, which the sentence then
            describes: ``detection``, ``election``, ``promotion``, ``routing``, ``none`` if none began, or ``unknown``.
        risk: How following the remedy can lose data or cause downtime, None if no risk is known.
    """

    rule: str | None = None
    sentence: str = NOT_IDENTIFIED
    lines: tuple[QuotedLine, ...] = ()
    remedy: str | None = None
    permanent: bool = False
    change: SettingChange | None = None
    step: str | None = None
    risk: str | None = None

    def text_lines(self) -> list[str]:
        """Return the sentence, the log lines, the remedy and its risk as lines of plain text."""
        if self.step:
            heading = f"{NOT_IDENTIFIED}. {self.sentence}" + (
                " The first notable log lines:" if self.lines else ""
            )
        elif self.rule is None:
            heading = self.sentence + ("; the first notable log lines:" if self.lines else "")
        else:
            heading = f"cause: {self.sentence}"
        remedy = [f"suggestion: {self.remedy}"] if self.remedy else []
        risk = [f"risk: {self.risk}"] if self.risk else []
        return [heading, *(f"  {line}" for line in self.lines), *remedy, *risk]
