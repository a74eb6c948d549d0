"""Keeps the suggestions of one report from moving a setting in both directions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from outlast.checkers.base import Finding
from outlast.checkers.causes._rule_parts import RemedyPart
from outlast.checkers.causes.diagnosis import Diagnostician
from outlast.checkers.causes.rules import CauseRule
from outlast.checkers.causes.symptoms import symptoms_of
from outlast.checkers.definition import definition_of
from outlast.history.history import History


@dataclass(slots=True)
class _Directions:
    """The settings that earlier suggestions raise, and those that they lower."""

    raised: set[str] = field(default_factory=set)
    lowered: set[str] = field(default_factory=set)

    def opposes(self, advice: RemedyPart) -> bool:
        """Return whether a piece of advice moves one of them the other way."""
        return not (self.raised.isdisjoint(advice.lowers) and self.lowered.isdisjoint(advice.raises))

    def adopt(self, advice: RemedyPart) -> None:
        """Note how a piece of advice moves its settings, unless it is left out."""
        if not self.opposes(advice):
            self.raised.update(advice.raises)
            self.lowered.update(advice.lowers)

    def fitted(self, rule: CauseRule) -> CauseRule:
        """Return a rule without the advice that opposes them."""
        if not isinstance(rule.remedy, tuple):
            return rule
        return replace(rule, remedy=tuple(advice for advice in rule.remedy if not self.opposes(advice)))


def explained_consistently(
    diagnostician: Diagnostician, findings: Sequence[Finding], history: History
) -> list[Finding]:
    """Add its cause to each finding, and leave out advice that contradicts the advice for another.

    An unwanted failover decides first, because a quicker failover is no remedy for one that should not happen.
    """
    explained = [diagnostician.explained(finding, history) for finding in findings]
    directions = _Directions()
    for place in sorted(range(len(findings)), key=lambda place: not _is_unwanted_failover(findings[place])):
        pieces = _advice_for(explained[place], diagnostician.rules, history)
        if any(map(directions.opposes, pieces)):
            # Without advise, no change of the cluster file repeats what was left out.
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
    """Return all the advice that a finding's cause has for its symptoms. Several rules may share an ID."""
    named = [rule for rule in rules if finding.cause and rule.id == finding.cause.rule]
    if not named:
        return []
    kinds = {symptom.kind for symptom in symptoms_of(finding, history)}
    remedies = [rule.remedy for rule in named if kinds.intersection(rule.explains)]
    return [advice for remedy in remedies if isinstance(remedy, tuple) for advice in remedy]
