"""The result of a check as it is stored, printed and read back."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, Self

from outlast._internal.base.documents import JSON, Documented, document_of, value_of
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict, omitted_cases
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.terms import Obstacle
from outlast._internal.results.checkers.transactions.glossary import meaning

NOT_JUDGED: Final = "not checked"


@dataclass(frozen=True, slots=True)
class CheckResult(Documented):
    """The result of a check, as reports show it. See ``Finding`` for the fields.

    Attributes:
        margin: How far the value is from its limit.
    """

    name: str
    verdict: Verdict
    summary: str
    value: JSON = None
    limit: JSON = None
    margin: float | None = None
    anomalies: Mapping[str, int] = field(default_factory=dict)
    evidence: tuple[Evidence, ...] = ()
    elapsed_s: float = 0.0
    consistency: str = ""
    cause: Cause | None = None
    judged: bool = True
    omitted: int | None = None
    obstacle: Obstacle | None = None

    def remainder(self, shown: int) -> int:
        """Return how many violations remain after the first ``shown`` pieces of evidence, including unstored ones."""
        return len(self.evidence[shown:]) + omitted_cases(self.omitted, self.anomalies, self.evidence)

    @property
    def label(self) -> str:
        """The check's verdict as reports show it, or "not checked" if the check was not judged."""
        return self.verdict.value if self.judged else NOT_JUDGED

    @property
    def explained(self) -> dict[str, str]:
        """The meaning of each anomaly that was found, keyed by its name."""
        return {name: text for name in self.anomalies if (text := meaning(name))}

    @property
    def allowed(self) -> str:
        """The phrase "all of them are allowed …" if the check passed although it found anomalies, or else ""."""
        if self.verdict is not Verdict.PASS or not self.anomalies:
            return ""
        return f"all of them are allowed {'at ' + self.consistency if self.consistency else 'here'}"

    @property
    def cause_lines(self) -> list[str]:
        """The cause, its log lines and its remedy as lines of text, or [] if the result has no cause."""
        return self.cause.text_lines() if self.cause else []

    @classmethod
    def of(cls, finding: Finding) -> CheckResult:
        return cls(
            finding.name,
            finding.verdict,
            finding.summary,
            finding.value,
            finding.limit,
            finding.margin,
            finding.anomalies,
            finding.evidence,
            round(finding.elapsed_s, 6),
            finding.consistency,
            finding.cause,
            finding.judged,
            omitted_cases(finding.omitted, finding.anomalies, finding.evidence),
            finding.obstacle,
        )

    @classmethod
    def from_document(cls, document: Mapping[str, Any]) -> Self:
        """Read a stored result.

        Earlier releases did not store ``obstacle`` (what hindered the check). If it is missing, it is inferred from
        the summary.
        """
        result = value_of(cls, document)
        summary = "" if "obstacle" in document else str(result.summary)
        if result.verdict is Verdict.INVALID and "this machine was too busy" in summary:
            return replace(result, obstacle="overload")
        if summary in ("the data could not be read back after the run", "there is no final read to judge by"):
            return replace(result, obstacle="no-final-read")
        return result

    def to_document(self) -> dict[str, JSON]:
        return document_of(
            self,
            "name verdict summary value limit margin anomalies evidence elapsed_s consistency explained "
            "cause judged omitted obstacle",
        )


def finding_document(finding: Finding) -> dict[str, JSON]:
    return CheckResult.of(finding).to_document()
