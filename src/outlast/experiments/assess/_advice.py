"""All the advice in one assessment's report. No setting gets two different instructions."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast.experiments.assess.cases import Confirmed, Settings
from outlast.history.assessment import AssessedFinding, FindingKind
from outlast.history.wording import joined
from outlast.systems.registry import system

NO_KNOWN_SETTING: Final = "No known setting prevents this."


class ReportAdvice:
    """The instructions so far. Ask in order of precedence: the recommended change, then the findings by severity."""

    def __init__(self) -> None:
        self._given: dict[str, object] = {}

    def adopt(self, instructions: Settings) -> str:
        """Note a value or a direction for each setting, and return "". If one has another already, return why not."""
        disputed = [
            key
            for key, instruction in instructions.items()
            for known, given in self._given.items()
            if _is_same_setting(key, known) and instruction != given
        ]
        if disputed:
            names = joined(list(dict.fromkeys(disputed)))
            return f"The usual remedy is left out, because this report already has advice on {names}."
        self._given.update(instructions)
        return ""

    def without_remedy(self, finding: Confirmed) -> str:
        """Return what helps where no tested change does, or ""."""
        spec, sighting = finding.case.experiment.spec, finding.worst.found[finding.kind]
        if advice := system(spec.system).advice(spec, finding.symptom):
            return advice
        dispute = self.adopt(sighting.moves)
        if sighting.advice and not dispute:
            return sighting.advice
        is_slow = finding.kind is FindingKind.SLOW_RECOVERY and not finding._is_risk
        if is_slow and finding.worst.outage_ended and finding.case.objectives.rto_s:
            return f"{dispute} This failure needs an RTO above {finding.size(finding.worst):.0f} s.".lstrip()
        return dispute


def despite_review_errors(finding: AssessedFinding) -> AssessedFinding:
    """Return a finding that does not look hopeless while the review has an error, which may be its cause."""
    if finding.no_remedy != NO_KNOWN_SETTING:
        return finding
    return replace(finding, no_remedy="Correct the errors that the review found, and assess again.")


def _is_same_setting(key: str, other: str) -> bool:
    """A cause's rule names a setting without its section."""
    return f".{key}".endswith(f".{other}") or f".{other}".endswith(f".{key}")
