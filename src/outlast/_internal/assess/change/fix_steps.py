"""Rehearses the steps of Outlast's own fix, in a lab of the files without that fix."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from outlast._internal.assess.cases import FailureCase, setting_texts
from outlast._internal.assess.change.cases import ChangeCase
from outlast._internal.assess.change.results import describe_failure, is_harmful
from outlast._internal.assess.fix import FixProposal
from outlast._internal.assess.plan import RunnablePlan, change_experiment
from outlast._internal.assess.repair.rounds import list_runs_with_change
from outlast._internal.assess.repeats import PendingTrial, cannot_start
from outlast._internal.assess.trials import Settings, TrialIndex
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.remedies.fixes import fix_steps
from outlast._internal.places.as_written.rollout.lab import lab_for_change
from outlast._internal.places.as_written.scenarios.rollout import RolloutDrills, host_commands
from outlast._internal.places.as_written.section import SYSTEM
from outlast._internal.results.history.assessment import TriedRemedy


class FixStepsRehearsal:
    """Runs the steps of the final fix beside its other runs. `before` holds the failures without any fix."""

    def __init__(self, plan: RunnablePlan, trials: TrialIndex, before: Sequence[FailureCase]) -> None:
        self._plan, self._trials, self._before = plan, trials, before
        self._cases: dict[tuple[str, ...], ChangeCase | None] = {}

    def list_wanted_runs(self, proposal: FixProposal) -> Iterator[PendingTrial]:
        if case := self._case_of(proposal):
            yield from list_runs_with_change([case])

    def judged(self, remedy: TriedRemedy, proposal: FixProposal) -> TriedRemedy:
        """Return the recommended change with the result of its steps. Steps without a result stay marked."""
        case = self._case_of(proposal)
        if case is None:
            return remedy
        for finding in case.findings():
            is_intended = case.is_intended(finding.kind, case.first.showing(finding.kind))
            if is_harmful(finding) and not (finding.is_allowed or is_intended):
                result = f"{remedy.result}, but its steps for a running cluster failed. {describe_failure(finding)}"
                return replace(remedy, verified=False, steps_rehearsed=False, result=result.removesuffix("."))
        return replace(remedy, steps_rehearsed=True) if case.first.is_complete else remedy

    def _case_of(self, proposal: FixProposal) -> ChangeCase | None:
        """Return the rehearsal of a fix that may become verified, if it has steps that a lab can run."""
        plan = self._plan
        has_own_files = plan.place.has_labs and plan.spec.system == SYSTEM and not cannot_start(self._before)
        if not (has_own_files and proposal.is_final and proposal.retested) or plan.selection.is_shortened:
            return None
        latest = proposal.rounds[-1]
        key = setting_texts(latest.remedy.settings)
        if key not in self._cases and not latest.findings:
            self._cases[key] = self._open(latest.remedy.settings, proposal.retested[0].experiment.spec)
        return self._cases.get(key)

    def _open(self, settings: Settings, fixed: ClusterSpec) -> ChangeCase | None:
        plan = self._plan
        try:
            steps = fix_steps(plan.spec, settings)
            if not host_commands(steps):
                return None
            before = lab_for_change(plan.spec, stack_of(fixed))
            experiment = change_experiment(
                RolloutDrills(before).forward(steps), before, plan.request, plan.place
            )
        except ConfigError, UnavailableError:
            return None
        return ChangeCase(experiment, plan, self._trials, settings, fixed)
