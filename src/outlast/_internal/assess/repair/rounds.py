"""A round: the standard failures on the cluster with one proposed change."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from outlast._internal.assess.cases import (
    CaseContext,
    Confirmed,
    FailureCase,
)
from outlast._internal.assess.experiment import Experiment, experiment_of
from outlast._internal.assess.judge import is_tested, unaccepted_findings
from outlast._internal.assess.repeats import PendingTrial, list_runs_for_verdict
from outlast._internal.assess.trials import Settings
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.assessment import Remedy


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
    """One proposed change, with the results of its ``Retest``. They are empty until one of its runs has started.

    Attributes:
        survived: The failures that have had no finding so far. They wait until the change is final.
    """

    remedy: Remedy
    cases: Mapping[str, FailureCase] = field(default_factory=dict)
    refused: Sequence[str] = ()
    survived: Collection[str] = ()

    @property
    def is_decided(self) -> bool:
        """Whether the change has been tried on all the failures that showed a problem, and on those that it adds."""
        if not self.cases:
            return False
        first = [case for name, case in self.cases.items() if name not in self.survived]
        return not any(list_runs_with_change(first))

    @property
    def findings(self) -> list[Confirmed]:
        """The findings that would fail the changed cluster."""
        return unaccepted_findings(list(self.cases.values()))

    @property
    def is_complete(self) -> bool:
        """Whether every failure has a verdict."""
        return bool(self.cases) and not self.refused and all(map(is_tested, self.cases.values()))


def list_runs_with_change(cases: Sequence[FailureCase]) -> Iterator[PendingTrial]:
    """Yield the missing runs. A failure that has failed with a change is not repeated, as that could not verify it."""
    return list_runs_for_verdict([case for case in cases if not unaccepted_findings([case])])
