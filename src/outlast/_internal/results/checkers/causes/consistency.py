"""Keeps a report from suggesting both raising and lowering the same setting."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.causes.diagnosis import Diagnostician
from outlast._internal.results.checkers.causes.rule_parts import RemedyPart
from outlast._internal.results.checkers.causes.rules import CauseRule
from outlast._internal.results.checkers.causes.symptoms import symptoms_of
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.history.history import History


@dataclass(slots=True)
class _Directions:
    """The settings that earlier suggestions raise, and those that they lower."""

    raised: set[str] = field(default_factory=set)
    lowered: set[str] = field(default_factory=set)

    def opposes(self, advice: RemedyPart) -> bool:
        """Return whether ``advice`` raises a setting that earlier advice lowers, or the reverse."""
        return not (self.raised.isdisjoint(advice.lowers) and self.lowered.isdisjoint(advice.raises))

    def adopt(self, advice: RemedyPart) -> None:
        """Record which settings ``advice`` raises and lowers, unless it contradicts earlier advice."""
        if not self.opposes(advice):
            self.raised.update(advice.raises)
            self.lowered.update(advice.lowers)

    def fitted(self, rule: CauseRule) -> CauseRule:
        """Return a copy of ``rule`` without the advice that contradicts earlier advice."""
        if not isinstance(rule.remedy, tuple):
            return rule
        return replace(rule, remedy=tuple(advice for advice in rule.remedy if not self.opposes(advice)))


def explained_consistently(
    diagnostician: Diagnostician, findings: Sequence[Finding], history: History
) -> list[Finding]:
    """Add a cause to each finding, and omit any advice that contradicts the advice for another finding.

    The advice for an unwanted failover takes precedence, because a faster failover does not help if the failover
    should not happen at all.
    """
    explained = [diagnostician.explained(finding, history) for finding in findings]
    directions = _Directions()
    for place in sorted(range(len(findings)), key=lambda place: not _is_unwanted_failover(findings[place])):
        pieces = _advice_for(explained[place], diagnostician.rules, history)
        if any(map(directions.opposes, pieces)):
            # Explain the finding again without the contradicting advice. Also turn off the ``advise`` callback,
            # which would otherwise bring that advice back as a suggested change to the cluster file.
            fitted = replace(
                diagnostician, rules=list(map(directions.fitted, diagnostician.rules)), advise=None
            )
            explained[place] = fitted.explained(findings[place], history)
        for advice in pieces:
            directions.adopt(advice)
    return explained


def _is_unwanted_failover(finding: Finding) -> bool:
    return definition_of(finding.name).symptom == "failover" and not finding.limit


def _advice_for(finding: Finding, rules: Sequence[CauseRule], history: History) -> list[RemedyPart]:
    """Return the pieces of advice for the cause that was identified for a finding.

    The cause names its rule by ID, but several rules may share an ID. A rule's advice is used only if the rule also
    explains one of the finding's symptoms.
    """
    named = [rule for rule in rules if finding.cause and rule.id == finding.cause.rule]
    if not named:
        return []
    kinds = {symptom.kind for symptom in symptoms_of(finding, history)}
    remedies = [rule.remedy for rule in named if kinds.intersection(rule.explains)]
    return [advice for remedy in remedies if isinstance(remedy, tuple) for advice in remedy]
