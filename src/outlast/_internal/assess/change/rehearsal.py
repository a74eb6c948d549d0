"""The rehearsal of the change that ``--from`` asks for."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from outlast._internal.assess.cases import FailureCase
from outlast._internal.assess.change.cases import ChangeCase, PowerOffCase, WayBackCase
from outlast._internal.assess.change.planned import PlannedChange
from outlast._internal.assess.change.results import (
    describe_failure,
    is_harmful,
    measured_steps,
    without_commands,
)
from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.judge import judge_failure, unaccepted_findings
from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.plan import RunnablePlan, change_experiment
from outlast._internal.assess.record import FinishedRun
from outlast._internal.assess.repeats import PendingTrial, list_runs_for_verdict
from outlast._internal.assess.trials import TrialIndex
from outlast._internal.places.as_written.scenarios.rollout import host_commands, window_at_power_off
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.rollout import ROLLOUT, ROLLOUT_BACK, ROLLOUT_POWER_OFF, Rollout


class ChangeRehearsal:
    """Runs the steps. Once they have passed, it also runs them with a power-off, and with the way back."""

    def __init__(self, change: PlannedChange, plan: RunnablePlan, trials: TrialIndex) -> None:
        self._change, self._plan, self._trials = change, plan, trials
        experiments = (experiment for experiment in plan.experiments if experiment.is_of_change)
        self._cases = {experiment.drill.name: self._open(experiment) for experiment in experiments}
        self._forward = self._cases.get(ROLLOUT)
        if self._forward and (outcome := _outcome_without_run(change.rollout, plan.request.seed)):
            trials.add(FinishedRun(self._forward.first.key, outcome))

    def _open(self, experiment: Experiment) -> ChangeCase:
        if experiment.drill.name == ROLLOUT_POWER_OFF:
            power_off = PowerOffCase(experiment, self._plan, self._trials)
            control = change_experiment(
                self._change.control, experiment.spec, self._plan.request, self._plan.place
            )
            power_off.control = self._trials.open(control, {})
            power_off.window = window_at_power_off(self._change.rollout.steps)
            return power_off
        if experiment.drill.name == ROLLOUT_BACK:
            way_back = WayBackCase(experiment, self._plan, self._trials)
            way_back.commands_there = len(host_commands(self._change.rollout.steps))
            return way_back
        return ChangeCase(experiment, self._plan, self._trials)

    @property
    def cases(self) -> list[FailureCase]:
        """The tests, without those that are pointless because the steps by themselves did not pass."""
        forward = self._forward
        if (
            forward
            and not any(list_runs_for_verdict([forward]))
            and judge_failure(forward) is not Verdict.PASS
        ):
            return [forward]
        return list(self._cases.values())

    def list_wanted_runs(self) -> Iterator[PendingTrial]:
        if self._forward and judge_failure(self._forward) is not Verdict.PASS:
            yield from list_runs_for_verdict([self._forward])
            return
        for case in self._cases.values():
            yield from list_runs_for_verdict([case])
            if isinstance(case, PowerOffCase) and case.needs_control_run:
                yield PendingTrial(case.control)

    def result(self) -> Rollout:
        """Return the plan with what the runs so far have shown."""
        rollout = self._change.rollout
        if self._forward and (run := _telling_run(self._forward)):
            steps = measured_steps(rollout.steps, run.commands)
            rollout = replace(rollout, steps=steps, drill_file=self._forward.first.file)
        findings = unaccepted_findings(list(self._cases.values()))
        if harm := [finding for finding in findings if is_harmful(finding)]:
            return replace(
                rollout, steps=without_commands(rollout.steps), way_back=(), failure=describe_failure(harm[0])
            )
        return self._with_way_back(rollout)

    def _with_way_back(self, rollout: Rollout) -> Rollout:
        case = self._cases.get(ROLLOUT_BACK)
        if not isinstance(case, WayBackCase) or not (run := _telling_run(case)):
            return rollout
        for finding in case.findings():
            if is_harmful(finding) and not case.is_intended(finding.kind, case.first.showing(finding.kind)):
                reason = f"The way back failed in its rehearsal. {describe_failure(finding)}"
                return replace(rollout, way_back=(), no_way_back=reason)
        return replace(
            rollout, way_back=measured_steps(rollout.way_back, run.commands[case.commands_there :])
        )


def _outcome_without_run(rollout: Rollout, seed: int) -> RunOutcome | None:
    """Return the outcome of steps that cannot or need not run, or None if they must."""
    if reason := rollout.obstacle or rollout.not_rehearsed:
        return RunOutcome(seed=seed, gap=reason.removesuffix("."), is_refused=True)
    if not host_commands(rollout.steps):
        return RunOutcome(seed=seed, gap="no host needs a step", is_refused=True, is_inapplicable=True)
    return None


def _telling_run(case: FailureCase) -> RunOutcome | None:
    """Return the first run with a finding, or else the last one without a doubt."""
    runs = case.first.outcomes
    telling = [run for run in runs if run.found] or [run for run in reversed(runs) if not run.gap]
    return next(iter(telling), None)
