"""Executes a plan within its budget, and stores the drill files, the runs and the result."""

from __future__ import annotations

import asyncio
import contextlib
import math
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from outlast._internal.assess import result, suspects
from outlast._internal.assess.budget import TimeBudget, clock_time
from outlast._internal.assess.cases import (
    Trial,
)
from outlast._internal.assess.drill_files import DrillFiles
from outlast._internal.assess.fix import cannot_start, failing, listed, obsolete
from outlast._internal.assess.lab_place import LabPlace
from outlast._internal.assess.patch_writer import PatchWriter
from outlast._internal.assess.place import (
    AssessedPlace,
    PlaceUnusableError,
)
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.schedule import next_trial
from outlast._internal.assess.state import AssessmentState
from outlast._internal.assess.status import TrialStatus, statuses
from outlast._internal.assess.trials import run_trial
from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.writing import written
from outlast._internal.base.private_files import write_private
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import (
    Assessment,
    UntestedItem,
)
from outlast._internal.results.history.assessment_store import in_use, save_assessment
from outlast._internal.results.history.store import is_stored

_SEARCH_MAX_S: Final = 20.0
_WITH_DRILLS_MAX_S: Final = 110.0
"""The time limit, in seconds, for the simulation plus the lab runs of the drills that the simulation proposes.

The limit is short because both happen after the verdict is known, and they delay the report.
"""
SIMULATED_SHARE: Final = 0.1
_POLL_S: Final = 0.5


class PlanRunner:
    """Runs the failures of a plan, and then their fix, at the plan's place."""

    def __init__(self, plan: RunnablePlan, progress: Callable[[str], None]) -> None:
        request = plan.request
        self._plan, self._place, self._progress = plan, plan.place, progress
        self._state = state = AssessmentState(plan)
        self._budget = TimeBudget(
            request.budget_s, request.started_ns, lambda: request.may_run_over and not state.is_complete
        )
        self._estimates = plan.estimates()
        self._patches = PatchWriter(request.changes)
        self._activity = ""
        self._has_told_verdict = False

    @cached_property
    def _files(self) -> DrillFiles:
        return DrillFiles(self._place.store)

    async def run(self) -> Assessment:
        """Run to the end, and store the result. When cancelled, remove every lab and return the findings so far."""
        store = self._place.store
        with in_use(store), contextlib.ExitStack() as cleanup:
            cleanup.callback(self._files.remove_secrets)
            (store / "drills").mkdir()
            write_private(store / "cluster.yaml", written(self._plan.spec))
            ended: result.Ended = "budget"
            try:
                await self._run_at_place()
            except asyncio.CancelledError:
                ended = "interrupted"
            if self._state.is_complete:
                ended = "complete"
            elif self._state.stop and ended != "interrupted":
                ended = "stopped"
            for folder in (store / "runs").glob("*/"):
                if not any(map(is_stored, folder.glob("*/"))):
                    shutil.rmtree(folder, ignore_errors=True)  # a run that was cut short
            assessment = self._patches.stored(self._state.assessment(ended, self._budget.elapsed_s))
            save_assessment(store, assessment)
            return assessment

    def headline(self) -> str:
        """Return the first line of the live progress table."""
        return "; ".join(filter(None, [self._budget.described(), self._activity]))

    def statuses(self) -> list[TrialStatus]:
        return list(statuses(self._state.cases, self._estimates))

    def _report(self, message: str) -> None:
        self._progress(f"{clock_time(self._budget.elapsed_s)} {message}")

    def _announce(self, activity: str) -> None:
        self._activity = activity
        self._report(activity)

    async def _run_at_place(self) -> None:
        state = self._state
        try:
            await self._checkpoint()
            await self._run_trials()
            if not self._place.has_labs:
                await self._checkpoint()  # the last health check may take minutes
            if self._plan.simulates and state.is_complete:
                await self._simulate()
                if any(case.suspicion for case in state.cases):
                    await self._write_drills()
                    await self._run_trials()
        finally:
            try:
                if not state.stop:
                    await self._place.leave()
            except PlaceUnusableError as error:
                state.stop = error

    async def _run_trials(self) -> None:
        """Run as many drills at once as the place allows, until no more runs are needed or the time is up."""
        running: set[asyncio.Task[None]] = set()
        tasks: dict[Trial, asyncio.Task[None]] = {}
        try:
            while self._budget.left_s > 0 and not self._state.stop:
                while (free := (capacity := self._place.capacity) - len(running)) > 0:
                    trial = self._next(capacity)
                    if trial is None:
                        break
                    trial.is_running, trial.started_ns = True, now_ns()
                    tasks[trial] = asyncio.create_task(self._run_trial(trial))
                    running.add(tasks[trial])
                if not running:
                    return
                await self._checkpoint()
                await self._write_drills()
                done = await self._wait(running, is_full=free <= 0)
                if not done:
                    return
                for task in done:
                    running.discard(task)
                    if not task.cancelled():
                        task.result()
                for overtaken in tasks.keys() & obsolete(self._state.cases):
                    tasks.pop(overtaken).cancel()
        finally:
            for task in (task for task in running if not task.cancelling()):
                task.cancel()
            if running:
                self._announce("stopping the runs in progress")
                await _ended(running)

    async def _wait(self, running: set[asyncio.Task[None]], *, is_full: bool) -> set[asyncio.Task[None]]:
        """Wait until a run ends or the place has room for another. Return no task if the time is up."""
        room = asyncio.create_task(_more_capacity(self._place, len(running) if is_full else math.inf))
        timeout_s = None if math.isinf(self._budget.limit_s) else self._budget.left_s
        try:
            done, _ = await asyncio.wait(
                [*running, room], timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED
            )
        finally:
            room.cancel()
        return done

    def _next(self, capacity: int) -> Trial | None:
        first = self._state.cases[0].first
        if not first.outcomes and not first.is_running:
            return first  # The plan's budget allows this first trial.
        return next_trial(self._state.cases, self._estimates, self._budget.left_s, capacity)

    async def _run_trial(self, trial: Trial) -> None:
        began_s = self._budget.elapsed_s
        self._files.write(trial)
        try:
            outcome = await run_trial(trial, self._plan.request.seed, self._report)
        except PlaceUnusableError as error:
            self._state.stop = error
            return
        if outcome.is_evidence:
            trial.took_s = self._budget.elapsed_s - began_s
            self._estimates.learn(trial.experiment, trial.took_s)

    async def _simulate(self) -> None:
        """Simulate the cluster to find further drills that may break it, and queue those drills for real runs.

        The simulation uses the recommended configuration, or the user's own if no change is recommended.
        """
        assert isinstance(self._place, LabPlace)
        state, budget, executor = self._state, self._budget, self._place.simulator
        cases = state.fixed if result.recommendation_of(state.cases) else []
        cases = cases or listed(state.cases)
        spec, settings = cases[0].experiment.spec, cases[0].first.settings
        simulated = system(spec.system).simulated_spec(spec)
        share_s = min(budget.limit_s * SIMULATED_SHARE, _SEARCH_MAX_S)
        seconds = min(share_s, budget.left_s / suspects.OVERRUN)
        reason = (
            "the cluster does not start" if cannot_start(cases) else suspects.obstacle(simulated, seconds)
        )
        state.proposals.not_tested = [UntestedItem(suspects.WHAT, reason or "the assessment was interrupted")]
        if reason:
            return
        await self._checkpoint()
        budget.deadline_s = budget.elapsed_s + _WITH_DRILLS_MAX_S
        self._announce(f"simulating for {seconds:.0f} s")
        standard = [case.experiment.failure for case in cases]
        share = _Share(executor, max(1, executor.places))
        state.proposals = await suspects.propose(simulated, standard, share, seconds, self._plan.request.seed)
        self._activity = ""
        if effort := state.proposals.effort:
            state.proposals.with_fix = bool(settings)
            self._announce(
                f"simulated {effort.scenarios:,} scenarios; suspects: {len(state.proposals.suspects)}"
            )
        known = {finding.kind for finding in failing(cases)}
        for failure, suspicion in state.proposals.suspects:
            if suspicion.kind not in known:
                state.add_suspect(failure, suspicion, cases[0].first)

    async def _write_drills(self) -> None:
        """Write the drill files with which the user can start any failure's lab.

        This takes seconds, so it is done after the first labs start.
        """
        for case in self._state.cases:
            if self._place.has_labs and not case.first.file:
                self._files.write(case.first)
                await asyncio.sleep(0)

    async def _checkpoint(self) -> None:
        """Store the findings so far, in case the process is killed.

        If the drills run in labs, this also computes and caches the diffs that apply each remedy to the user's
        files, so that the final report does not have to wait for them. Elsewhere, that would disturb a drill, so
        this method then finishes before a new run's task starts.
        """
        is_complete = self._state.is_complete
        assessment = self._state.assessment(
            "complete" if is_complete else "interrupted", self._budget.elapsed_s
        )
        is_known = assessment.verdict == "fail" or (is_complete and self._place.explores)
        if is_known and not self._has_told_verdict:
            self._has_told_verdict = True
            self._plan.request.on_verdict(assessment)
        if self._place.has_labs:
            assessment = await asyncio.to_thread(self._patches.completed, assessment)
        save_assessment(self._place.store, assessment)


@dataclass(frozen=True, slots=True)
class _Share:
    """An executor wrapper that reports a fixed concurrency limit, ``places``, instead of the executor's own."""

    executor: Executor
    places: int

    async def run(self, words: Sequence[str]) -> RunEnd:
        return await self.executor.run(words)


async def _more_capacity(place: AssessedPlace, taken: float) -> None:
    """Wait until the place's capacity is greater than ``taken``."""
    while True:
        await asyncio.sleep(_POLL_S)
        if place.capacity > taken:
            return


async def _ended(tasks: set[asyncio.Task[None]]) -> None:
    """Wait until cancelled runs have removed their labs, even if Ctrl-C comes meanwhile."""
    try:
        await asyncio.wait(tasks)
    except asyncio.CancelledError:
        await asyncio.wait(tasks)
        raise
