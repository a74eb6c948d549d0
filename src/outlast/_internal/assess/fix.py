"""Builds one configuration change that addresses all findings, and tests it against every standard failure.

A round is an assessment of the changed cluster. If a round has findings, the change is extended with their remedies
and another round starts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.assess.cases import (
    SEVERITY,
    Confirmed,
    FailureCase,
    Settings,
    Trial,
    setting_texts,
)
from outlast._internal.assess.experiment import Experiment, experiment_of
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.results.history.assessment import FindingKind

ROUNDS_MAX: Final = 4
FAILED_STARTS_MAX: Final = 2


@dataclass(slots=True, eq=False)
class FixRound:
    """One round of testing the standard failures on a cluster with a proposed change.

    Attributes:
        remedy: The proposed change.
        cases: The failures by drill name. This is empty until ``begin`` is called.
        refused: A message for each failure that cannot run with the change.
    """

    remedy: Remedy
    cases: dict[str, FailureCase] = field(default_factory=dict)
    refused: list[str] = field(default_factory=list)

    def begin(self, before: Sequence[FailureCase]) -> None:
        """Create a case for each failure in ``before``, and for each failure that only the changed cluster has."""
        if self.cases or self.refused:
            return
        settings, lead = self.remedy.settings, before[0]
        selection, place = lead.selection, lead.experiment.place

        def remedied(experiment: Experiment, more: Settings) -> Experiment:
            return lead.remedied(experiment, {**settings, **more})

        trials = {case.experiment.drill.name: case.trial_with(settings) for case in before}
        specs = [trial.experiment.spec for trial in trials.values() if isinstance(trial, Trial)]
        if specs:
            spec = specs[0]
            runnable = place.runnable_failures(spec)
            for failure in runnable:
                if (
                    failure.drill.name in trials
                    or failure.replaces in trials
                    or not selection.lists(failure, runnable)
                ):
                    continue
                if not selection.selects(failure.drill.name) or failure.drill.name in selection.skipped:
                    continue
                try:
                    trials[failure.drill.name] = Trial(
                        experiment_of(failure, spec, lead.objectives.rto_s, place), settings
                    )
                except (ConfigError, UnavailableError) as error:
                    trials[failure.drill.name] = error.message
        for name, trial in trials.items():
            if isinstance(trial, str):
                self.refused.append(f"{name} cannot be run here: {trial}")
            else:
                self.cases[name] = FailureCase(trial.experiment, lead.objectives, remedied, None, selection)
                self.cases[name].first = trial
                self.cases[name].review = lead.review

    @property
    def is_complete(self) -> bool:
        """Whether every failure has a verdict."""
        cases = self.cases.values()
        return bool(cases) and not self.refused and all(case.is_settled for case in cases)


def listed(cases: Sequence[FailureCase]) -> list[FailureCase]:
    """Return the cases that test a standard failure, leaving out the extra failures that the simulation proposed.

    The extra failures do not affect the verdict.
    """
    return [case for case in cases if case.suspicion is None]


def failing(cases: Sequence[FailureCase]) -> list[Confirmed]:
    """Return the findings that fail an assessment, the most severe first."""
    findings = (finding for case in cases for finding in case.findings() if not finding.is_accepted)
    return sorted(findings, key=lambda finding: SEVERITY[finding.kind])


def cannot_start(cases: Sequence[FailureCase]) -> bool:
    """Return whether to give up because the cluster or the user's program does not start.

    Every run must have ended with an error of the cluster or the program. That must have happened
    ``FAILED_STARTS_MAX`` times, unless it is sure to happen again.
    """
    runs = [run for case in cases for run in case.first.outcomes]
    is_sure = len(runs) >= FAILED_STARTS_MAX or any(run.is_refused for run in runs)
    return is_sure and all(run.is_cluster_error or run.is_program_error for run in runs)


def rounds_of(cases: Sequence[FailureCase]) -> list[FixRound]:
    """Return the rounds that are needed to fix the findings so far. Each round tests one proposed change.

    As a side effect, record the last round's change in each case, except the cases that the simulation proposed.
    """
    if not (before := listed(cases)):
        return []
    lead, rounds = before[0], list[FixRound]()
    parts: dict[tuple[str, FindingKind], Remedy] = {}
    change, findings = Remedy(lead.corrections, ""), list(filter(_came_first, failing(before)))
    while len(rounds) < ROUNDS_MAX:
        tried = [earlier.remedy.settings for earlier in rounds]
        for finding, part in list(_proposals(findings, lead, change.settings, tried, parts)):
            key = finding.case.experiment.drill.name, finding.kind
            change, parts[key] = _extended(change, part), _extended(parts.get(key, Remedy({}, "")), part)
        if not change.settings or change.settings in tried:
            break
        if not rounds:
            change = _with_precautions(change, lead)
        rounds.append(lead.rounds.setdefault(setting_texts(change.settings), FixRound(change)))
        findings = failing(list(rounds[-1].cases.values()))
    for case in before:
        own = {kind: part for (name, kind), part in parts.items() if name == case.experiment.drill.name}
        case.set_fix(rounds[-1].remedy if rounds else None, own)
    return rounds


def obsolete(cases: Sequence[FailureCase]) -> list[Trial]:
    """Return the trials of proposed changes that have been superseded because of a later finding."""
    current = rounds_of(cases)
    dropped = (fix_round for case in cases for fix_round in case.rounds.values() if fix_round not in current)
    return [case.first for fix_round in dropped for case in fix_round.cases.values()]


def _came_first(finding: Confirmed) -> bool:
    """Return whether a finding appeared no later than the first conclusive run of its failure.

    Only such a finding can start a new round with another change. A finding that first appears in a later run is tested
    against the change that is already proposed.
    """
    runs = finding.case.first.outcomes
    return finding.kind in next(run for run in runs if finding.kind in run.found or not run.gap).found


def _proposals(
    findings: Sequence[Confirmed],
    lead: FailureCase,
    settings: Settings,
    tried: Sequence[Settings],
    parts: Mapping[tuple[str, FindingKind], Remedy],
) -> Iterator[tuple[Confirmed, Remedy]]:
    """Yield each finding with its smallest remedy that is untried and compatible with the remedies already chosen.

    If two remedies set the same key, the value for the more severe finding wins.
    """
    added: dict[str, object] = {}
    served: list[tuple[Confirmed, Remedy]] = []
    chosen = [(kind, part) for (_, kind), part in parts.items()]
    for finding in sorted(findings, key=lambda finding: (SEVERITY[finding.kind], -len(finding.candidates()))):
        # A finding whose cause was not identified has fewer candidate remedies. Look for an earlier finding of the
        # same kind whose candidates include all of this finding's. If there is one, reuse the remedy that was chosen
        # for it.
        shared = [part for other, part in served if other.kind is finding.kind and _has_fewer(finding, other)]
        for candidate in shared[:1] or finding.candidates():
            if candidate.erases_data and lead.corrections and not tried:
                continue
            if any(_undoes(finding.kind, candidate, kind, part) for kind, part in chosen):
                continue
            own = {key: added.get(key, value) for key, value in candidate.settings.items()}
            is_new = not any(candidate.settings.items() <= earlier.items() for earlier in tried)
            if is_new and isinstance(lead.trial_with({**settings, **added, **own}), Trial):
                if candidate not in finding.candidates() and finding.symptom.causes:
                    # The reused remedy does not address this finding's cause, so do not list it as this finding's
                    # fix.
                    yield finding, Remedy({}, "")
                    break
                adds_cost = own == candidate.settings or own.keys() - added.keys()
                yield finding, Remedy(own, candidate.cost if adds_cost else "")
                added |= own
                served.append((finding, candidate))
                chosen.append((finding.kind, candidate))
                break


def _undoes(kind: FindingKind, remedy: Remedy, other_kind: FindingKind, other: Remedy) -> bool:
    """Return whether two remedies pull the same setting in opposite directions.

    A needless failover calls for longer timeouts, whereas other findings can call for shorter ones. Two remedies
    therefore conflict if exactly one is for a needless failover and they give a setting different values.
    """
    is_opposite = (kind is FindingKind.NEEDLESS_FAILOVER) != (other_kind is FindingKind.NEEDLESS_FAILOVER)
    return is_opposite and any(
        other.settings.get(key, value) != value for key, value in remedy.settings.items()
    )


def _with_precautions(change: Remedy, lead: FailureCase) -> Remedy:
    """Extend a change with each of the system's precautionary settings that can be applied to the user's cluster."""
    for precaution in lead.precautions:
        extended = _extended(change, precaution)
        if isinstance(lead.trial_with(extended.settings), Trial):
            change = extended
    return change


def _has_fewer(finding: Confirmed, other: Confirmed) -> bool:
    own = finding.candidates()
    return bool(own) and all(candidate in other.candidates() for candidate in own)


def _extended(change: Remedy, part: Remedy) -> Remedy:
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
