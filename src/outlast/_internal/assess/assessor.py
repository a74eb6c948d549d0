"""Runs an assessment within its budget, and stores its drill files, its runs and its result."""

from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Final

from outlast._internal.assess import result, suspects
from outlast._internal.assess.advice import despite_review_errors
from outlast._internal.assess.cases import (
    FailureCase,
    Settings,
    Suspicion,
    Trial,
    setting_texts,
)
from outlast._internal.assess.caveats import run_caveats
from outlast._internal.assess.drill_files import DrillFiles
from outlast._internal.assess.experiment import Experiment, experiment_of, under_remedy
from outlast._internal.assess.fix import cannot_start, failing, listed, obsolete, rounds_of
from outlast._internal.assess.local_labs import LocalLabs
from outlast._internal.assess.objectives import BUDGET_S as BUDGET_S
from outlast._internal.assess.outcome import RunOutcome, outcome_of
from outlast._internal.assess.patch_writer import CORRECTIONS, PatchWriter
from outlast._internal.assess.place import (
    AssessedPlace,
    AwaitsOperatorError,
    ExcludedFailure,
    PlacedRun,
    PlaceUnusableError,
)
from outlast._internal.assess.program import program_experiment, program_outcome
from outlast._internal.assess.schedule import OVERHEAD_S, Estimates, next_trial, wishes
from outlast._internal.assess.selection import FailureSelection
from outlast._internal.assess.status import TrialStatus, label_of, statuses
from outlast._internal.base.clock import now_ns, seconds_between, timestamp
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.config.writing import written
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.lab_differences import SIMULATED_OPERATOR
from outlast._internal.base.private_files import write_private
from outlast._internal.base.wording import plural
from outlast._internal.drill.run.shared_lab import needs_first_primary
from outlast._internal.experiments.campaigns.executor import Executor
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.clusters.lifecycle import check_spec, provide_programs
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.interfaces.assessment import AssessedProgram, FailureMode
from outlast._internal.lab.interfaces.builds import build_folders
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import (
    Assessment,
    ConfigChange,
    FindingKind,
    RecoveryObjectives,
    TriedRemedy,
    UntestedItem,
)
from outlast._internal.results.history.assessment_plan import AssessmentPlan, PlannedFailure
from outlast._internal.results.history.assessment_store import in_use, save_assessment
from outlast._internal.results.history.review import REVIEW_KEY, ReviewItem
from outlast._internal.results.history.store import is_stored
from outlast._internal.results.report.versions import merged_versions, unobserved_in

_SEARCH_MAX_S: Final = 20.0
_WITH_DRILLS_MAX_S: Final = 110.0
"""The time limit, in seconds, for the simulation plus the lab runs of the drills that the simulation proposes.

The limit is short because both happen after the verdict is known, and they delay the report.
"""

_OVERTIME_S: Final = 2100.0
SIMULATED_SHARE: Final = 0.1
WIND_DOWN_S: Final = 5.0
"""The minimum seconds reserved at the end of the budget for removing labs and writing the report."""
WIND_DOWN_SHARE: Final = 0.025
WIND_DOWN_MAX_S: Final = 15.0
_POLL_S: Final = 0.5


@dataclass(frozen=True, slots=True, kw_only=True)
class AssessmentRequest:
    """What to assess, and how.

    Attributes:
        replay: The command that repeats the assessment.
        warnings: How the lab may differ from the user's cluster.
        changes: A function that takes new settings, and returns the diffs and manual steps that would apply those
            settings to the user's own files.
        started_ns: The monotonic time from which the budget counts.
        review: The review of the user's configuration files, or None if it has yet to be made.
        on_verdict: Called at most once with the results so far, if the verdict is known before the end.
        may_run_over: Whether the assessment may exceed ``budget_s``, by up to ``_OVERTIME_S``, to finish testing
            the built-in failure scenarios and the proposed fix.
        place: Runs the drills on a cluster that the user's own tools built, such as an attached cluster. If None,
            the drills run in labs.
        program: The user's application and the failures to test it with. It is set only if that application is
            assessed instead of the cluster.
    """

    spec: ClusterSpec
    seed: int
    replay: str
    objectives: RecoveryObjectives = field(default_factory=RecoveryObjectives)
    budget_s: float = BUDGET_S
    simulate: bool = True
    sources: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    changes: Callable[[Mapping[str, object]], tuple[ConfigChange, ...]] = lambda _settings: ()
    started_ns: int = field(default_factory=now_ns)
    review: tuple[ReviewItem, ...] | None = None
    selection: FailureSelection = field(default_factory=FailureSelection)
    may_run_over: bool = False
    on_verdict: Callable[[Assessment], None] = lambda _assessment: None
    place: AssessedPlace | None = None
    program: AssessedProgram | None = None


def _failures_in_labs(request: AssessmentRequest, spec: ClusterSpec) -> Sequence[FailureMode]:
    if request.program:
        return [failure.mode for failure in request.program.failures]
    return system(spec.system).failures(spec)


async def with_programs(request: AssessmentRequest, progress: Callable[[str], None]) -> AssessmentRequest:
    """Make sure that the cluster's programs are installed, and return the request with its start time adjusted.

    A download, and the wait for the user's consent to it, do not count towards the budget.

    Raises:
        UnavailableError: A program is missing and may not be fetched.
    """
    before_ns = now_ns()
    check_spec(spec := _on_free_ports(request.spec))
    build_folders(spec)  # raises for a --bin that does not exist
    # Check the failure names now, so that the user learns of a typo before the download and not after it.
    if request.selection.only or request.selection.accepted:
        request.selection.check_names(_failures_in_labs(request, spec))
    await provide_programs(spec, lab_folder("assess"), progress)
    return replace(request, started_ns=request.started_ns + now_ns() - before_ns)


class Assessor:
    """Runs one assessment. The constructor only plans: it starts no lab and stores no result.

    Raises:
        UnavailableError: This machine cannot run the cluster, or cannot run any of its failures.
        ConfigError: The cluster is invalid, or the budget is too short for the first failure.
    """

    def __init__(self, request: AssessmentRequest, progress: Callable[[str], None]) -> None:
        self._request, self._progress = request, progress
        self._spec = spec = system(request.spec.system).spec_without_workarounds(_on_free_ports(request.spec))
        self._started = timestamp()
        self._place = place = request.place
        self._estimates = Estimates(
            place.overhead_s if place else OVERHEAD_S + system(spec.system).extra_start_s
        )
        self._excluded: list[ExcludedFailure] = []
        self._stopped = ""
        self._is_damaged = False
        self._cases: list[FailureCase] = []
        self._refused: list[UntestedItem] = []
        self._lacks_failure = False
        self._simulates = request.simulate and not request.selection.only and place is None
        why_off = "--only turns the simulation off" if request.simulate else "the simulation was turned off"
        unsimulated = "the assessment ended before it" if self._simulates else why_off
        self._proposals = suspects.Proposals(
            not_tested=[] if place or request.program else [UntestedItem(suspects.WHAT, unsimulated)]
        )
        self._activity = ""
        self._has_told_verdict = False
        self._deadline_s = math.inf
        self._store = Path()
        self._files = DrillFiles(self._store)
        self._patches = PatchWriter(request.changes)
        self._remedied_specs: dict[tuple[str, ...], ClusterSpec] = {}
        self._selection = request.selection
        self._not_selected: list[FailureMode] = []
        if place is None:
            check_spec(spec)
        self._add_selected(self._allowed_at(place) if place else _failures_in_labs(request, spec))
        if not self._cases and self._refused:
            raise UnavailableError(
                f"none of the failure scenarios can be tested on this cluster: {self._refused[0].reason}"
            )
        if not self._cases:
            raise UnavailableError(
                f"{spec.system} does not support assessments",
                hint=f"try outlast chaos --system {spec.system}",
            )
        self._review = (self._review_of(spec) or ()) if request.review is None else request.review
        self._has_errors = any(item.severity == "error" for item in self._review)
        if self._has_errors and isinstance(self._cases[0].trial_with(CORRECTIONS), Trial):
            self._cases[0].corrections = CORRECTIONS
        self._cases[0].precautions = system(spec.system).fix_precautions(spec, self._review)
        least_s = math.ceil(self._estimates.of(self._cases[0].experiment) + 2 * WIND_DOWN_S)
        if request.budget_s < least_s:
            raise ConfigError(
                f"a budget of {request.budget_s:g} s is too short: testing just the most dangerous failure takes "
                f"about {least_s} s",
                key="--budget",
                hint=f"set --budget to at least {least_s}s; the default is 10m",
            )

    async def run(self, store: Path, labs: Executor | None, simulations: Executor | None) -> Assessment:
        """Run to the end, and store the result. When cancelled, remove every lab and return the findings so far.

        Args:
            store: An empty directory.
            labs: Runs the drills in labs, and stores their results below ``store / "runs"``. It is None if the
                drills run on a cluster that Outlast did not create, such as an attached cluster.
            simulations: Runs batches of simulated scenarios. It is None whenever ``labs`` is None.
        """
        self._store, self._files = store, DrillFiles(store)
        with in_use(store):
            try:
                return await self._run(store, labs, simulations)
            finally:
                self._files.remove_secrets()

    async def _run(self, store: Path, labs: Executor | None, simulations: Executor | None) -> Assessment:
        (store / "drills").mkdir()
        write_private(store / "cluster.yaml", written(self._spec))
        ended: result.Ended
        try:
            await self._checkpoint()
            await (self._run_trials(labs) if labs else self._run_in_turn())
            if self._is_complete:
                ended = "complete"
            elif self._stopped:
                ended = "stopped"
            else:
                ended = "budget"
            if self._simulates and self._is_complete and labs and simulations:
                await self._simulate(simulations)
                if any(case.suspicion for case in self._cases):
                    await self._run_trials(labs)
        except asyncio.CancelledError:
            ended = "complete" if self._is_complete else "interrupted"
        for folder in (store / "runs").glob("*/"):
            if not any(map(is_stored, folder.glob("*/"))):
                shutil.rmtree(folder, ignore_errors=True)  # a run that was cut short
        assessment = self._patches.stored(self._assessment(ended))
        save_assessment(store, assessment)
        return assessment

    def plan(self) -> AssessmentPlan:
        """Return the plan: the failures that the ``run`` method would test, and those that it would leave out."""
        failures = (
            PlannedFailure(
                name=case.experiment.drill.name,
                title=case.experiment.title,
                limit_s=case.experiment.recovery_limit_s,
                after_healing=case.experiment.after_healing_s is not None,
                expected_s=round(self._estimates.of(case.experiment)),
                accepted=case.is_accepted_by_name,
                downtime_accepted=case.is_downtime_accepted,
                remaining_risk=case.experiment.failure.unavoidable,
            )
            for case in self._cases
        )
        return AssessmentPlan(
            cluster=_described(self._spec),
            objectives=self._request.objectives,
            failures=tuple(failures),
            not_tested=(*self._refused, *self._excluded_items(shortening=False), *self._untestable),
            place=self._place.title if self._place else "",
            excluded=tuple(self._excluded_items(shortening=True)),
        )

    def _review_of(self, spec: ClusterSpec) -> tuple[ReviewItem, ...] | None:
        return self._place.review(spec) if self._place else system(spec.system).review_files(spec)

    def _allowed_at(self, place: AssessedPlace) -> list[FailureMode]:
        """Return the failures that can be tested in ``place``, a non-lab environment such as an attached cluster.

        The other failures are recorded as excluded.

        Raises:
            ConfigError: ``--only`` or ``--accept`` names an excluded failure.
            UnavailableError: Every failure is excluded.
        """
        failures, selection = place.failures(self._spec), self._selection
        excluded = [failure for failure in failures if isinstance(failure, ExcludedFailure)]
        for left in excluded:
            for option, names in selection.names_by_option.items():
                if left.failure.drill.name in names:
                    raise ConfigError(
                        f"{left.failure.drill.name} cannot be tested: {left.reason}", key=option
                    )
        self._excluded = excluded
        skipped = [
            left.failure.drill.name for left in excluded if left.shortens_list and not left.is_optional
        ]
        optional = tuple(left.failure.drill.name for left in excluded if left.is_optional)
        self._selection = replace(selection, skipped=(*selection.skipped, *skipped), not_allowed=optional)
        if len(excluded) == len(failures) > 0:
            lines = [f"{left.failure.drill.name}: {left.reason}" for left in excluded if left.shortens_list]
            raise UnavailableError(f"no failure can be tested {place.title}", hint="\n".join(lines) or None)
        return [failure for failure in failures if isinstance(failure, FailureMode)]

    def _excluded_items(self, *, shortening: bool) -> list[UntestedItem]:
        excluded = (left for left in self._excluded if left.shortens_list == shortening)
        return [UntestedItem(left.failure.drill.title, left.reason) for left in excluded]

    def _add_selected(self, failures: Sequence[FailureMode]) -> None:
        selection = self._selection
        selection.check_names(failures)
        for failure in failures:
            if not selection.selects(failure.drill.name):
                self._not_selected.append(failure)
                continue
            reason = self._add(failure)
            if reason and selection.only:
                raise ConfigError(f"{failure.drill.name} cannot be tested: {reason}", key="--only")

    def _add(self, failure: FailureMode) -> str:
        """Add a failure to those that will be tested, and return "".

        If the failure cannot be tested, list it as untested and return the reason instead.
        """
        objectives, selection = self._request.objectives, self._selection
        try:
            if failure.drill.name in selection.skipped:
                raise UnavailableError("it was skipped")
            experiment = self._experiment(failure)
        except (ConfigError, UnavailableError) as error:
            self._refused.append(UntestedItem(failure.drill.title or failure.drill.name, error.message))
            self._lacks_failure = True
            return error.message
        self._cases.append(FailureCase(experiment, objectives, self._remedied, selection=selection))
        return ""

    def _experiment(self, failure: FailureMode) -> Experiment:
        program, rto_s = self._request.program, self._request.objectives.rto_s
        if program is None:
            return experiment_of(failure, self._spec, rto_s, self._place)
        own = next(entry for entry in program.failures if entry.mode is failure)
        return program_experiment(replace(own, spec=_on_free_ports(own.spec)), rto_s)

    def _remedied(self, experiment: Experiment, settings: Settings) -> Experiment:
        if (texts := setting_texts(settings)) not in self._remedied_specs:
            own = system(self._spec.system).remedied_spec(self._spec, settings)
            if own is None and REVIEW_KEY in settings:
                raise UnavailableError("only files that run as written are corrected")
            self._remedied_specs[texts] = own or load_cluster(self._store / "cluster.yaml", texts)
        return under_remedy(experiment, self._remedied_specs[texts], self._request.objectives.rto_s)

    @cached_property
    def _untestable(self) -> Sequence[UntestedItem]:
        """The risks that the assessment's failure scenarios do not cover.

        The list is slow to compute and is needed each time that results are saved, so it is cached.
        """
        if self._place:
            return self._place.untested(self._spec)
        if self._request.program:
            return self._request.program.untested
        return system(self._spec.system).untested_failures(self._spec)

    @property
    def _elapsed_s(self) -> float:
        return seconds_between(self._request.started_ns, now_ns())

    @property
    def _is_complete(self) -> bool:
        """Whether all required runs are done, both without and with the proposed fix. Optional runs may remain."""
        return all(wish.is_extra for wish in wishes(self._cases))

    @property
    def _budget_s(self) -> float:
        runs_over = self._request.may_run_over and not self._is_complete
        return self._request.budget_s + (_OVERTIME_S if runs_over else 0)

    @property
    def _left_s(self) -> float:
        budget_s = self._budget_s
        wind_down_s = min(max(WIND_DOWN_S, budget_s * WIND_DOWN_SHARE), WIND_DOWN_MAX_S)
        return min(budget_s - wind_down_s, self._deadline_s) - self._elapsed_s

    def _report(self, message: str) -> None:
        self._progress(f"{_clock(self._elapsed_s)} {message}")

    def _announce(self, activity: str) -> None:
        self._activity = activity
        self._report(activity)

    def headline(self) -> str:
        if math.isinf(self._budget_s):
            return f"{_clock(self._elapsed_s)} elapsed"
        left = _clock(max(0.0, min(self._budget_s, self._deadline_s) - self._elapsed_s))
        return "; ".join(
            filter(None, [f"{_clock(self._elapsed_s)} elapsed, at most {left} left", self._activity])
        )

    def statuses(self, labs: Executor | None) -> list[TrialStatus]:
        return list(statuses(self._cases, self._estimates, labs))

    async def _simulate(self, executor: Executor) -> None:
        """Simulate the cluster to find further drills that may break it, and queue those drills for real runs.

        The simulation uses the recommended configuration, or the user's own if no change is recommended.
        """
        cases = self._fixed if result.recommendation_of(self._cases) else []
        cases = cases or listed(self._cases)
        spec, settings = cases[0].experiment.spec, cases[0].first.settings
        simulated = system(spec.system).simulated_spec(spec)
        share_s = min(self._request.budget_s * SIMULATED_SHARE, _SEARCH_MAX_S)
        seconds = min(share_s, self._left_s / suspects.OVERRUN)
        reason = (
            "the cluster does not start" if cannot_start(cases) else suspects.obstacle(simulated, seconds)
        )
        self._proposals.not_tested = [UntestedItem(suspects.WHAT, reason or "the assessment was interrupted")]
        if reason:
            return
        await self._checkpoint()
        self._deadline_s = self._elapsed_s + _WITH_DRILLS_MAX_S
        self._announce(f"simulating for {seconds:.0f} s")
        standard = [case.experiment.failure for case in cases]
        share = _Share(executor, max(1, executor.places))
        self._proposals = await suspects.propose(simulated, standard, share, seconds, self._request.seed)
        self._activity = ""
        if effort := self._proposals.effort:
            self._proposals.with_fix = bool(settings)
            self._announce(
                f"simulated {effort.scenarios:,} scenarios; suspects: {len(self._proposals.suspects)}"
            )
        known = {finding.kind for finding in failing(cases)}
        for failure, suspicion in self._proposals.suspects:
            if suspicion.kind not in known:
                self._add_suspect(failure, suspicion, cases[0].first)

    def _add_suspect(self, failure: FailureMode, suspicion: Suspicion, beside: Trial) -> None:
        """Queue a drill that the simulation proposed. It will use the same cluster settings as ``beside``."""
        objectives = self._request.objectives
        try:
            experiment = experiment_of(failure, beside.experiment.spec, objectives.rto_s)
        except (ConfigError, UnavailableError) as error:
            self._refused.append(UntestedItem(failure.drill.title or failure.drill.name, error.message))
            return
        case = FailureCase(experiment, objectives, self._remedied, suspicion)
        case.first.settings = beside.settings
        self._files.write(case.first)
        self._cases.append(case)

    @property
    def _fixed(self) -> list[FailureCase]:
        """The failures that are retested with the most recently proposed fix, or [] if no fix has been proposed."""
        return [case for last in rounds_of(self._cases)[-1:] for case in last.cases.values()]

    async def _run_trials(self, labs: Executor) -> None:
        """Run drills in labs, as many at once as ``labs`` allows, until no more runs are needed or the time is up."""
        running: set[asyncio.Task[None]] = set()
        tasks: dict[Trial, asyncio.Task[None]] = {}
        try:
            while self._left_s > 0:
                while (free := (places := labs.places) - len(running)) > 0:
                    trial = self._next(places)
                    if trial is None:
                        break
                    trial.is_running, trial.started_ns = True, now_ns()
                    tasks[trial] = asyncio.create_task(self._run_trial(trial, labs))
                    running.add(tasks[trial])
                if not running:
                    return
                await self._checkpoint()
                await self._write_drills()
                room = asyncio.create_task(_more_places(labs, len(running) if free <= 0 else math.inf))
                try:
                    done, _ = await asyncio.wait(
                        [*running, room], timeout=self._left_s, return_when=asyncio.FIRST_COMPLETED
                    )
                finally:
                    room.cancel()
                if not done:
                    return
                for task in done:
                    running.discard(task)
                    if not task.cancelled():
                        task.result()
                for overtaken in tasks.keys() & obsolete(self._cases):
                    tasks.pop(overtaken).cancel()
        finally:
            for task in (task for task in running if not task.cancelling()):
                task.cancel()
            if running:
                self._announce("stopping the runs in progress")
                await _ended(running)

    async def _run_in_turn(self) -> None:
        """Run the drills one at a time, in a non-lab environment such as an attached cluster (``self._place``).

        Each run executes in this process, so no other work is done during a run, to avoid disturbing it.
        """
        assert self._place is not None
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None if math.isinf(self._left_s) else self._left_s):
                    while trial := next_trial(self._cases, self._estimates, self._left_s, 1):
                        trial.is_running, trial.started_ns = True, now_ns()
                        await self._run_trial(trial, None)
                        await self._checkpoint()
        except PlaceUnusableError as error:
            self._stop(error)
        finally:
            try:
                if not self._stopped:
                    await self._place.leave()
            except PlaceUnusableError as error:
                self._stop(error)

    def _stop(self, error: PlaceUnusableError) -> None:
        self._stopped = f"{error.message}.\n{error.hint}" if error.hint else error.message
        self._is_damaged = not isinstance(error, AwaitsOperatorError)

    def _next(self, places: int) -> Trial | None:
        first = self._cases[0].first
        if not first.outcomes and not first.is_running:
            return first  # The constructor has checked that the budget allows this first trial.
        return next_trial(self._cases, self._estimates, self._left_s, places)

    async def _run_trial(self, trial: Trial, labs: Executor | None) -> None:
        experiment, began_ns, label = trial.experiment, now_ns(), label_of(trial)
        seed = self._request.seed + len(trial.outcomes)
        self._files.write(trial)
        if isinstance(labs, LocalLabs) and experiment.is_cpu_bound and not experiment.program:
            labs.protect(trial.file)
        if not trial.outcomes:
            self._report(f"running: {label}")
        elif trial.outcomes[-1].gap and not trial.outcomes[-1].found:
            self._report(f"running again after an inconclusive run: {label}")
        else:
            self._report(f"running again to confirm the result: {label}")
        try:
            outcome = await self._outcome(trial, labs, seed)
        except (
            UnavailableError,
            ConfigError,
        ) as error:
            # The executor or a file has become unavailable. Keep the findings so far.
            outcome = RunOutcome(seed=seed, gap=error.message, is_refused=True)
        finally:
            trial.is_running = False
        trial.outcomes.append(outcome)
        if outcome.is_evidence:
            trial.took_s = seconds_between(began_ns, now_ns())
            self._estimates.learn(experiment, trial.took_s)
        if outcome.found:
            summaries = "; ".join(sighting.summary for sighting in outcome.found.values())
            self._report(f"found: {label}: {summaries}")
        elif outcome.is_cluster_error:
            self._report(f"no verdict: {label}: {outcome.error}")
        else:
            self._report(f"no verdict: {label}: {outcome.gap}" if outcome.gap else f"passed: {label}")

    async def _outcome(self, trial: Trial, labs: Executor | None, seed: int) -> RunOutcome:
        """Run a trial (one drill on one configuration), and return the outcome.

        Only the trial's first run may reuse the lab of another drill. A run in a reused lab is repeated in a new
        lab if the run is inconclusive or has an unexpected finding.

        A reused lab has passed a health check before the run. A finding from that lab therefore counts, even if the
        new lab does not reproduce the finding.
        """
        experiment, drill = trial.experiment, trial.experiment.drill
        if labs is None:
            assert self._place is not None
            folder = self._store / "runs" / secrets.token_hex(4)
            run = PlacedRun(
                experiment.failure, drill, experiment.spec, trial.settings, experiment.model_s, seed, folder
            )
            return outcome_of(await self._place.run(run), experiment, seed, None)
        words = ["drill", trial.file, "--seed", str(seed), *self._files.packed_option(trial)]
        # The user's program may leave anything behind in a lab, so each of its runs gets a new lab.
        if experiment.program:
            return program_outcome(await labs.run(words), experiment, seed)
        if not isinstance(labs, LocalLabs) or trial.outcomes or trial.suspected:
            return outcome_of(await labs.run(words), experiment, seed, trial.suspected)
        kind = (setting_texts(trial.settings), drill.route, *drill.workload)
        end = await labs.run_sharing(words, kind, needs_first_primary(drill, experiment.spec))
        outcome = outcome_of(end, experiment, seed, None)
        expected = (
            {FindingKind.NO_FAILOVER, FindingKind.SLOW_RECOVERY} if experiment.failure.unavoidable else set()
        )
        if not end.on_reused_lab or not (outcome.found.keys() - expected or outcome.gap):
            return outcome
        if outcome.found or outcome.has_other_failure:
            trial.outcomes.append(outcome)
        result = "found a problem" if outcome.found.keys() - expected else "was inconclusive"
        self._report(
            f"running again in a new lab, because the run in a reused lab {result}: {label_of(trial)}"
        )
        return outcome_of(await labs.run(words), experiment, seed, None)

    async def _write_drills(self) -> None:
        """Write the drill files that are still missing.

        This takes seconds, so it is done after the first labs start.
        """
        for case in self._cases:
            if not case.first.file:
                self._files.write(case.first)
                await asyncio.sleep(0)

    async def _checkpoint(self) -> None:
        """Store the findings so far, in case the process is killed.

        If the drills run in labs, this also computes and caches the diffs that apply each remedy to the user's
        files, so that the final report does not have to wait for them.
        """
        is_complete = self._is_complete
        assessment = self._assessment("complete" if is_complete else "interrupted")
        is_known = assessment.verdict == "fail" or (
            is_complete and self._place is None and not self._request.program
        )
        if is_known and not self._has_told_verdict:
            self._has_told_verdict = True
            self._request.on_verdict(assessment)
        # Outside labs, the drills run one at a time and would have to wait for the diffs. In that case the diffs
        # are computed only once, at the end.
        if self._place is None:
            assessment = await asyncio.to_thread(self._patches.completed, assessment)
        save_assessment(self._store, assessment)

    def _assessment(self, ended: result.Ended) -> Assessment:
        request, cases, spec = self._request, self._cases, self._spec
        runs = [run for case in listed(cases) for run in case.first.outcomes]
        differences = result.differences_of(spec.differences, runs)
        left_out = [failure.drill.name for failure in self._not_selected]
        left_out += [left.failure.drill.name for left in self._excluded if left.shortens_list]
        assumed = tuple(dict.fromkeys(filter(None, (case.experiment.failure.assumes for case in cases))))
        is_decisive = SIMULATED_OPERATOR in assumed or any(difference.decisive for difference in differences)
        differs = is_decisive and not spec.accept_differences
        is_cut_short = ended == "interrupted" or self._is_damaged
        verdict = result.verdict_of(cases, is_partial=is_cut_short or self._lacks_failure or differs)
        if self._has_errors:
            verdict = "fail"
        fixed, findings = self._fixed, result.findings_of(cases, request.seed)
        recommendation = self._recommendation(fixed)
        assessment = Assessment(
            verdict="unknown" if verdict == "pass" and left_out else verdict,
            selected_verdict=verdict if left_out else None,
            review=self._review,
            tested_with_fix=result.tested_of(fixed) if recommendation else (),
            cluster=_described(spec),
            store=str(self._store),
            replay=request.replay,
            simulated=self._proposals.effort,
            simulated_with_fix=self._proposals.with_fix,
            findings=tuple(map(despite_review_errors, findings)) if self._has_errors else findings,
            objectives=request.objectives,
            tested=result.tested_of(cases),
            not_tested=(
                *result.untested_of(cases, ended),
                *self._refused,
                *self._excluded_items(shortening=True),
                *(UntestedItem(left.drill.title, "--only left it out") for left in self._not_selected),
                *self._excluded_items(shortening=False),
                *self._untestable,
                *self._proposals.not_tested,
            ),
            warnings=(*request.warnings, *run_caveats(cases), *self._proposals.warnings),
            recommendation=recommendation,
            sources=request.sources,
            ended=ended,
            started=self._started,
            duration_s=round(self._elapsed_s, 1),
            differences=differences,
            versions=merged_versions(run.versions for run in runs),
            unobserved="" if self._place else unobserved_in(spec.sections),
            assumed=assumed,
            differences_accepted=spec.accept_differences,
            only=request.selection.only,
            accepted=request.selection.accepted,
            not_selected=tuple(left_out),
            place=self._place.title if self._place else "",
            stopped=self._stopped,
            program=request.program.command if request.program else "",
        )
        return self._place.completed(assessment) if self._place else assessment

    def _recommendation(self, fixed: Sequence[FailureCase]) -> TriedRemedy | None:
        """Return the recommended change of settings, or None.

        The change is marked as unverified if the configuration review still finds an error with the change applied.
        """
        remedy = result.recommendation_of(self._cases)
        if remedy is None or not remedy.verified:
            return remedy
        review = self._review_of(fixed[0].experiment.spec)
        if review is None:
            review = self._review
        error = next((item for item in review if item.severity == "error"), None)
        if error is None:
            return remedy
        left = f"{remedy.result}, but an error remains in {error.file}: {error.summary.rstrip('.')}"
        return replace(remedy, verified=False, result=f"{left}. {error.correction}")


@dataclass(frozen=True, slots=True)
class _Share:
    """An executor wrapper that reports a fixed concurrency limit, ``places``, instead of the executor's own."""

    executor: Executor
    places: int

    async def run(self, words: Sequence[str]) -> RunEnd:
        return await self.executor.run(words)


async def _more_places(labs: Executor, taken: float) -> None:
    """Wait until the executor's concurrency limit is greater than ``taken``."""
    while True:
        await asyncio.sleep(_POLL_S)
        if labs.places > taken:
            return


def _clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


async def _ended(tasks: set[asyncio.Task[None]]) -> None:
    """Wait until cancelled runs have removed their labs, even if Ctrl-C comes meanwhile."""
    try:
        await asyncio.wait(tasks)
    except asyncio.CancelledError:
        await asyncio.wait(tasks)
        raise


def _on_free_ports(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec without any fixed port numbers, because labs that run concurrently cannot share a port."""
    return replace(
        spec,
        nodes=tuple(replace(node, port=None) for node in spec.nodes),
        dcs=tuple(replace(member, port=None) for member in spec.dcs),
        services=tuple(replace(service, port=None) for service in spec.services),
        ports={},
        ports_if_free=(),
    )


def _described(spec: ClusterSpec) -> str:
    """Return a one-line description of the cluster."""
    versions = system(spec.system).installed_versions(spec)
    programs = ", ".join(f"{name} {version}" for name, version in versions.items())
    parts = [
        f"{spec.system} ({programs})" if programs else spec.system,
        plural(len(spec.nodes), "node"),
        f"sync={spec.sync}",
        *(["watchdog"] if spec.watchdog else []),
    ]
    return f"{spec.name}: {', '.join(parts)}"
