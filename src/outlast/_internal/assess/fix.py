"""Builds one configuration change that addresses all findings, and tests it against every standard failure.

A round is an assessment of the changed cluster. If a round has findings, the change is extended with their remedies
and another round starts.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.assess.cases import (
    SEVERITY,
    CaseContext,
    CombinedFix,
    Confirmed,
    FailureCase,
    setting_texts,
)
from outlast._internal.assess.experiment import Experiment, experiment_of
from outlast._internal.assess.judge import is_tested, standard_cases, unaccepted_findings
from outlast._internal.assess.trials import Settings, Trial
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.results.history.assessment import FindingKind

ROUNDS_MAX: Final = 4


class Retest:
    """The standard failures on a cluster with changed settings, and the failures that only that cluster has.

    Attributes:
        cases: The failures by drill name.
        refused: A message for each failure that cannot run with the change.
    """

    def __init__(self, before: Sequence[FailureCase], settings: Settings) -> None:
        self.cases: dict[str, FailureCase] = {}
        self.refused: list[str] = []
        self._settings = settings
        for case in before:
            trial = case.trial_with(settings)
            if isinstance(trial, str):
                self._refuse(case.experiment.drill.name, trial)
            else:
                self._add(trial.experiment, like=case)
        if self.cases:
            self._add_new_failures({case.experiment.drill.name for case in before})

    def _add_new_failures(self, known: Collection[str]) -> None:
        like = next(iter(self.cases.values()))
        selection = like.selection
        spec = like.experiment.spec
        place = like.experiment.place
        runnable = place.runnable_failures(spec)
        for failure in runnable:
            name = failure.drill.name
            if name in known or failure.replaces in known or name in selection.skipped:
                continue
            if not selection.lists(failure, runnable) or not selection.selects(name):
                continue
            try:
                self._add(experiment_of(failure, spec, like.objectives.rto_s, place), like=like)
            except (ConfigError, UnavailableError) as error:
                self._refuse(name, error.message)

    def _add(self, experiment: Experiment, *, like: FailureCase) -> None:
        self.cases[experiment.drill.name] = FailureCase(
            experiment,
            like.objectives,
            like.remedied,
            selection=like.selection,
            context=CaseContext(like.trials, like.review, self._settings),
        )

    def _refuse(self, name: str, reason: str) -> None:
        self.refused.append(f"{name} cannot be run here: {reason}")


@dataclass(frozen=True, slots=True)
class FixRound:
    """One proposed change, with the results of its ``Retest``. They are empty until one of its runs has started."""

    remedy: Remedy
    cases: Mapping[str, FailureCase] = field(default_factory=dict)
    refused: Sequence[str] = ()

    @property
    def findings(self) -> list[Confirmed]:
        """The findings that would fail the changed cluster."""
        return unaccepted_findings(list(self.cases.values()))

    @property
    def is_complete(self) -> bool:
        """Whether every failure has a verdict."""
        return bool(self.cases) and not self.refused and all(map(is_tested, self.cases.values()))


@dataclass(frozen=True, slots=True)
class FixProposal:
    """The rounds that the findings so far call for, and the change of the last one, if there is any."""

    rounds: Sequence[FixRound] = ()
    fix: CombinedFix | None = None

    @property
    def retested(self) -> list[FailureCase]:
        """The failures with the latest change."""
        return list(self.rounds[-1].cases.values()) if self.rounds else []


class FixSearch:
    """Derives the proposed change from the runs so far. It keeps nothing but a cache of slow preparations.

    Args:
        corrections: The settings that correct the review's errors.
        precautions: The settings to add to any fix.
    """

    def __init__(
        self,
        cases: Sequence[FailureCase],
        corrections: Settings | None = None,
        precautions: Sequence[Remedy] = (),
    ) -> None:
        self._before = standard_cases(cases)
        self._corrections = corrections or {}
        self._precautions = precautions
        self._retests: dict[tuple[str, ...], Retest] = {}

    def propose(self) -> FixProposal:
        """Extend the change round by round, until it leaves no finding that has an untried remedy."""
        rounds: list[FixRound] = []
        parts: dict[tuple[str, FindingKind], Remedy] = {}
        change = Remedy(self._corrections, "")
        findings = list(filter(_came_first, unaccepted_findings(self._before)))
        while len(rounds) < ROUNDS_MAX:
            tried = [earlier.remedy.settings for earlier in rounds]
            for finding, part in list(self._choose_remedies(findings, change.settings, tried, parts)):
                change = _extended(change, part)
                parts[finding.key] = _extended(parts.get(finding.key, Remedy({}, "")), part)
            if not change.settings or change.settings in tried:
                break
            if not rounds:
                change = self._add_precautions(change)
            rounds.append(self._read_round(change))
            findings = rounds[-1].findings
        if not rounds:
            return FixProposal()
        return FixProposal(rounds, CombinedFix(rounds[-1].remedy, parts))

    def prepare_retest(self, settings: Settings) -> Retest:
        """Return the failures with changed settings. The first call for those settings takes seconds."""
        key = setting_texts(settings)
        if key not in self._retests:
            self._retests[key] = Retest(self._before, settings)
        return self._retests[key]

    def _read_round(self, change: Remedy) -> FixRound:
        if not any(case.trials.has_begun(change.settings) for case in self._before):
            return FixRound(change)
        retest = self.prepare_retest(change.settings)
        return FixRound(change, retest.cases, retest.refused)

    def _can_apply(self, settings: Settings) -> bool:
        return isinstance(self._before[0].trial_with(settings), Trial)

    def _add_precautions(self, change: Remedy) -> Remedy:
        for precaution in self._precautions:
            extended = _extended(change, precaution)
            if self._can_apply(extended.settings):
                change = extended
        return change

    def _choose_remedies(
        self,
        findings: Sequence[Confirmed],
        settings: Settings,
        tried: Sequence[Settings],
        parts: Mapping[tuple[str, FindingKind], Remedy],
    ) -> Iterator[tuple[Confirmed, Remedy]]:
        """Yield each finding with its smallest remedy that is untried and compatible with those already chosen.

        If two remedies set the same key, the value for the more severe finding wins.
        """
        added: dict[str, object] = {}
        served: list[tuple[Confirmed, Remedy]] = []
        chosen = [(kind, part) for (_, kind), part in parts.items()]
        for finding in sorted(
            findings, key=lambda finding: (SEVERITY[finding.kind], -len(finding.candidates()))
        ):
            # A finding whose cause was not identified has fewer candidates. If an earlier finding of the same kind has
            # all of them, reuse the remedy that was chosen for it.
            shared = [
                part for other, part in served if other.kind is finding.kind and _has_fewer(finding, other)
            ]
            for candidate in shared[:1] or finding.candidates():
                if candidate.erases_data and self._corrections and not tried:
                    continue
                if any(_undoes(finding.kind, candidate, kind, part) for kind, part in chosen):
                    continue
                own = {key: added.get(key, value) for key, value in candidate.settings.items()}
                is_new = not any(candidate.settings.items() <= earlier.items() for earlier in tried)
                if is_new and self._can_apply({**settings, **added, **own}):
                    if candidate not in finding.candidates() and finding.symptom.causes:
                        # The reused remedy does not address this finding's cause, so it is not listed as its fix.
                        yield finding, Remedy({}, "")
                        break
                    adds_cost = own == candidate.settings or own.keys() - added.keys()
                    yield finding, Remedy(own, candidate.cost if adds_cost else "")
                    added |= own
                    served.append((finding, candidate))
                    chosen.append((finding.kind, candidate))
                    break


def _came_first(finding: Confirmed) -> bool:
    """Return whether a finding appeared no later than the first conclusive run of its failure.

    Only such a finding can start a new round with another change. A finding that first appears in a later run is tested
    against the change that is already proposed.
    """
    trial = finding.case.first
    detour = trial.showing(finding.kind)[0].detour
    runs = [run for run in trial.outcomes if run.detour == detour]
    return finding.kind in next(run for run in runs if finding.kind in run.found or not run.gap).found


def _undoes(kind: FindingKind, remedy: Remedy, other_kind: FindingKind, other: Remedy) -> bool:
    """Return whether two remedies pull the same setting in opposite directions.

    A needless failover calls for longer timeouts, whereas other findings can call for shorter ones. Two remedies
    therefore conflict if exactly one is for a needless failover and they give a setting different values.
    """
    is_opposite = (kind is FindingKind.NEEDLESS_FAILOVER) != (other_kind is FindingKind.NEEDLESS_FAILOVER)
    return is_opposite and any(
        other.settings.get(key, value) != value for key, value in remedy.settings.items()
    )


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
