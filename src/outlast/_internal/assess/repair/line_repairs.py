"""Searches the user's files for the findings that no known remedy cures, and names each finding's suspects."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.assess.cases import Confirmed, FailureCase, FindingKey
from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.repair.bisection import Batch, CureSearch, merge_edits
from outlast._internal.assess.repair.clues import gather_clues
from outlast._internal.assess.repeats import PendingTrial, repeat_for_proof
from outlast._internal.assess.trials import Settings
from outlast._internal.base.wording import joined, plural
from outlast._internal.lab.interfaces.assessment import Clues, Hypothesis
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.diagnosis import SuspectLine

_SEARCHES_MAX: Final = 3
_NAMED_MAX: Final = 3


class HypothesisCache:
    """The hypotheses about the user's unchanged files.

    Args:
        before: The failures on those files.
    """

    def __init__(self, before: Sequence[FailureCase]) -> None:
        self._before = before
        self._known: dict[Clues, Sequence[Hypothesis]] = {}

    @property
    def passing(self) -> list[RunOutcome]:
        """The runs that show what the cluster logs when it survives a failure."""
        runs = []
        for case in self._before:
            if not case.findings():
                runs += [run for run in case.first.outcomes if not run.gap]
        return runs

    def look_up(self, finding: Confirmed) -> Sequence[Hypothesis]:
        clues = gather_clues(finding, self.passing)
        if clues not in self._known:
            spec = self._before[0].experiment.spec
            self._known[clues] = system(spec.system).hypotheses(spec, clues)
        return self._known[clues]


@dataclass(frozen=True, slots=True)
class LineCure:
    """Edits with which a finding is gone, and without any of which it is not.

    Attributes:
        settings: The whole change in the run that showed this.
        open_findings: All the findings that there were without the edits.
    """

    finding: Confirmed
    edits: Batch
    settings: Settings
    open_findings: Sequence[Confirmed]

    @property
    def reservation(self) -> str:
        """Why the edits are left to the user, or "" if they go into the patch."""
        return next((edit.reservation for edit in self.edits if edit.reservation), "")

    def cures(self, key: FindingKey) -> bool:
        return any(
            finding.key == key and finding.is_cured_by(self.settings) for finding in self.open_findings
        )


class LineRepairs:
    """The searches of one derivation of a fix.

    Attributes:
        wanted: The runs for which the last call of ``find_cure`` waits.
    """

    def __init__(self, hypotheses: HypothesisCache) -> None:
        self.hypotheses = hypotheses
        self.wanted: list[PendingTrial] = []
        self._cures: list[LineCure] = []
        self._in_vain: list[Confirmed] = []
        self._refuted: dict[FindingKey, list[Hypothesis]] = {}

    def find_cure(self, findings: Sequence[Confirmed], base: Settings) -> LineCure | None:
        """Return a cure for the patch. There is one search at a time, since one mistake causes many findings."""
        self.wanted = []
        open_findings = [finding for finding in findings if finding.seeks_fix]
        for finding in sorted(open_findings, key=lambda finding: not finding.worst.has_failed_duty):
            if not self._is_worth_a_search(finding):
                continue
            result = CureSearch(finding, base).search(self.hypotheses.look_up(finding))
            self._refuted[finding.key] = result.refuted
            self.wanted = result.wanted
            if result.cure:
                cure = LineCure(finding, result.cure, {**base, **merge_edits(result.cure)}, open_findings)
                self._cures.append(cure)
                if not cure.reservation:
                    return cure
                attempts = [other.attempt(cure.settings) for other in open_findings]
                self.wanted = list(filter(None, map(repeat_for_proof, attempts)))
            elif not self.wanted:
                self._in_vain.append(finding)
            if self.wanted:
                break
        return None

    def _is_worth_a_search(self, finding: Confirmed) -> bool:
        if not finding.case.experiment.place.has_labs or len(self._refuted) >= _SEARCHES_MAX:
            return False
        if finding.key in self._refuted or self.cure_of(finding):
            return False
        if any(
            other.case is finding.case or _signature(other) == _signature(finding) for other in self._in_vain
        ):
            return False
        return any(hypothesis.settings for hypothesis in self.hypotheses.look_up(finding))

    def cure_of(self, finding: Confirmed) -> LineCure | None:
        return next((cure for cure in self._cures if cure.cures(finding.key)), None)

    def list_suspects(self, finding: Confirmed) -> list[SuspectLine]:
        """Return the proved lines, or else the likeliest of those that no run has cleared."""
        if cure := self.cure_of(finding):
            return [replace(line, is_proved=True) for edit in cure.edits for line in edit.lines]
        refuted = [edit.settings for edit in self._refuted_for(finding)]
        suspects: dict[tuple[str, int], SuspectLine] = {}
        named = 0
        for hypothesis in self.hypotheses.look_up(finding):
            # A line that the evidence quotes may need another value than the one that was tried.
            is_cleared = hypothesis.settings in refuted and not hypothesis.is_quoted
            lines = {(line.file, line.line): line for line in hypothesis.lines}
            if (
                hypothesis.is_named
                and not is_cleared
                and suspects.keys().isdisjoint(lines)
                and named < _NAMED_MAX
            ):
                suspects |= lines
                named += 1
        return list(suspects.values())

    def _refuted_for(self, finding: Confirmed) -> list[Hypothesis]:
        """Return the edits that changed nothing in the runs of a finding's failure."""
        name, _kind = finding.key
        return [edit for (failure, _), edits in self._refuted.items() if failure == name for edit in edits]

    def describe_outcome(self, finding: Confirmed) -> str:
        """Return what the search found for a finding that the patch does not cure, or ""."""
        cure = self.cure_of(finding)
        if cure and cure.reservation:
            actions = [edit.action for edit in cure.edits]
            if len(actions) > 1:
                actions = [f"{edit.action} at {edit.lines[0].place}" for edit in cure.edits]
            return f"The failure was gone after {joined(actions)}. The choice is yours, because {cure.reservation}."
        count = len({str(edit.settings) for edit in self._refuted_for(finding)})
        if cure or not count:
            return ""
        return " ".join(
            [f"It remained with {plural(count, 'edit')} of suspect lines.", *self._describe_unedited(finding)]
        )

    def _describe_unedited(self, finding: Confirmed) -> list[str]:
        """Return sentences about the named lines that none of the refuted edits has changed."""
        edited = {line.place for edit in self._refuted_for(finding) for line in edit.lines}
        places_by_reason: dict[str, list[str]] = {}
        for place in dict.fromkeys(line.place for line in self.list_suspects(finding)):
            if place not in edited:
                places_by_reason.setdefault(self._reason_for_no_edit(finding, place), []).append(place)
        return [
            f"None of them changed {joined(places)}, because {reason}."
            for reason, places in places_by_reason.items()
        ]

    def _reason_for_no_edit(self, finding: Confirmed, place: str) -> str:
        reason = "Outlast knows no other version to try"
        for hypothesis in self.hypotheses.look_up(finding):
            if all(line.place != place for line in hypothesis.lines):
                continue
            if hypothesis.settings:
                return "the search ended without a clear result for that edit"
            reason = hypothesis.refusal or reason
        return reason


def _signature(finding: Confirmed) -> Hashable:
    """Return a value that is equal for findings that probably have one cause."""
    occurrence = finding.worst.found[finding.kind]
    return finding.kind, occurrence.stuck_program, occurrence.rules
