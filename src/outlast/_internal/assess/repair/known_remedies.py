"""Chooses, among the remedies that are known for each finding, the ones to try next."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from outlast._internal.assess.cases import (
    SEVERITY,
    Confirmed,
)
from outlast._internal.assess.trials import Settings
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.results.history.assessment import FindingKind


@dataclass(frozen=True, slots=True, eq=False)
class FixPart:
    """A remedy in the proposed change, and the finding for which it was added."""

    finding: Confirmed
    remedy: Remedy


class RemedyChoice:
    """The remedies for one round. If two set the same key, the value for the more severe finding wins.

    Args:
        earlier: The parts that the change has already.
        can_add: Returns whether settings can be added to that change.
    """

    def __init__(self, earlier: Sequence[FixPart], can_add: Callable[[Settings], bool]) -> None:
        self.parts: list[FixPart] = []
        self._earlier = earlier
        self._can_add = can_add
        self._added: dict[str, object] = {}

    def serve(self, finding: Confirmed, candidates: Sequence[Remedy]) -> None:
        """Choose the first candidate that fits, unless what has been chosen may cure this finding too."""
        if finding.case.experiment.place.tries_fixes:
            included = [remedy for remedy in candidates if remedy.settings.items() <= self._added.items()]
            if not included and any(_may_also_cure(part, finding) for part in self.parts):
                return
            candidates = included or candidates
        self._add_first_fitting(finding, candidates)

    def _add_first_fitting(self, finding: Confirmed, candidates: Sequence[Remedy]) -> None:
        for candidate in candidates:
            chosen = (*self._earlier, *self.parts)
            if any(_undoes(finding.kind, candidate, part.finding.kind, part.remedy) for part in chosen):
                continue
            own = {key: self._added.get(key, value) for key, value in candidate.settings.items()}
            if self._can_add({**self._added, **own}):
                adds_cost = own == candidate.settings or own.keys() - self._added.keys()
                self.parts.append(FixPart(finding, Remedy(own, candidate.cost if adds_cost else "")))
                self._added |= own
                return


def choosing_order(finding: Confirmed) -> tuple[int, bool, int]:
    """Return a sort key: severe findings first, and among those with a known cause, the one with the least choice."""
    count = len(finding.candidates())
    is_explained = bool(finding.symptom.causes)
    return SEVERITY[finding.kind], not is_explained, count if is_explained else -count


def _may_also_cure(part: FixPart, finding: Confirmed) -> bool:
    """Return whether a finding may be another symptom of the problem for which a part was chosen."""
    if part.finding.case is finding.case:
        return True
    if part.finding.kind is not finding.kind or finding.symptom.causes:
        return False
    return all(candidate in part.finding.candidates() for candidate in finding.candidates())


def _undoes(kind: FindingKind, remedy: Remedy, other_kind: FindingKind, other: Remedy) -> bool:
    """Return whether two remedies pull the same setting in opposite directions.

    A needless failover calls for longer timeouts, whereas other findings can call for shorter ones. Two remedies
    therefore conflict if exactly one is for a needless failover and they give a setting different values.
    """
    is_opposite = (kind is FindingKind.NEEDLESS_FAILOVER) != (other_kind is FindingKind.NEEDLESS_FAILOVER)
    return is_opposite and any(
        other.settings.get(key, value) != value for key, value in remedy.settings.items()
    )


def merge_remedies(change: Remedy, part: Remedy) -> Remedy:
    """Merge two remedies.

    Their ``cost`` texts, which describe what the user gives up, are joined. The text of ``change`` is dropped if
    ``part`` overrides every setting in ``change`` and has a text of its own.
    """
    is_superseded = change.settings.keys() <= part.settings.keys()
    costs = [part.cost] if is_superseded and part.cost else [change.cost, part.cost]
    sentences = (
        sentence.removesuffix(".") + "." for cost in costs for sentence in cost.split(". ") if sentence
    )
    return Remedy({**change.settings, **part.settings}, " ".join(dict.fromkeys(sentences)))
