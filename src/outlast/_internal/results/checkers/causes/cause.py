"""The cause of a finding, as it is stored and shown."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.results.checkers.causes.evidence import QuotedLine as QuotedLine
from outlast._internal.results.checkers.causes.evidence import StandbyReason

NOT_IDENTIFIED: Final = "cause not identified"


@dataclass(frozen=True, slots=True)
class SettingChange:
    """A suggested change to the cluster file.

    Attributes:
        settings: The keys and their new values, as ``--set`` accepts them.
        cost: The drawback of making the change.
    """

    settings: Mapping[str, object]
    cost: str


@dataclass(frozen=True, slots=True)
class Cause(Documented):
    """Why a finding did not pass.

    Attributes:
        rule: The ID of the cause, usually that of a rule in ``causes.yaml``, or None if it was not identified.
        sentence: The cause in one sentence.
        lines: The log lines that show the cause, in time order. If no rule matched, the best of the lines that
            were new in the finding's period.
        remedy: Advice that is known to help, or None.
        permanent: True if an overloaded machine cannot have produced this cause.
        change: The remedy as new settings for this run's cluster, or None. No run has verified the change.
        step: Set only if no rule matched. It is the step at which the failover stopped, or that took longest, and
            ``sentence`` then describes that step. The values are ``detection``, ``election``, ``promotion``,
            ``routing``, ``unknown``, and ``none`` if no failover began.
        risk: How following the remedy can lose data or cause downtime, or None if no risk is known.
        standbys: If the primary failed and no failover happened, why each standby was not promoted.
        moves: The direction in which ``remedy`` changes each setting, by name: ``raise`` or ``lower``. A setting is
            listed if other advice may recommend the opposite direction.
        host: The host of the stuck hop, or the node that stayed behind, or "".
        program: The program of the stuck hop, or "".
        problem: What probes found wrong with that hop, such as ``down`` or ``misrouted``, or "".
    """

    rule: str | None = None
    sentence: str = NOT_IDENTIFIED
    lines: tuple[QuotedLine, ...] = ()
    remedy: str | None = None
    permanent: bool = False
    change: SettingChange | None = None
    step: str | None = None
    risk: str | None = None
    standbys: tuple[StandbyReason, ...] = ()
    moves: Mapping[str, str] = field(default_factory=dict)
    host: str = ""
    program: str = ""
    problem: str = ""

    def text_lines(self) -> list[str]:
        """Return the sentence, the log lines, each standby's reason, the remedy and its risk as lines of plain text."""
        if self.step:
            heading = f"{NOT_IDENTIFIED}. {self.sentence}" + (
                " The most notable log lines:" if self.lines else ""
            )
        elif self.rule is None:
            heading = self.sentence + ("; the most notable log lines:" if self.lines else "")
        else:
            heading = f"cause: {self.sentence}"
        remedy = f"suggestion: {self.remedy}".splitlines() if self.remedy else []
        risk = [f"risk: {self.risk}"] if self.risk else []
        standbys = []
        for standby in self.standbys:
            standbys += [standby.sentence, *(f"  {line}" for line in standby.lines)]
        return [heading, *(f"  {line}" for line in self.lines), *standbys, *remedy, *risk]
