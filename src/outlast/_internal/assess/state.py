"""What an assessment has learnt so far, and the result that follows from it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from outlast._internal.assess import result, suspects
from outlast._internal.assess.advice import despite_review_errors
from outlast._internal.assess.cases import CaseContext, FailureCase, Suspicion, setting_texts
from outlast._internal.assess.caveats import failed_start_of, run_caveats
from outlast._internal.assess.change.fix_steps import FixStepsRehearsal
from outlast._internal.assess.change.rehearsal import ChangeRehearsal
from outlast._internal.assess.coverage import coverage_of
from outlast._internal.assess.experiment import Experiment, experiment_of, under_remedy
from outlast._internal.assess.fix import FixProposal, FixSearch
from outlast._internal.assess.judge import judge_failure, standard_cases
from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.patch_writer import CORRECTIONS
from outlast._internal.assess.place import (
    AwaitsOperatorError,
    FailedRehearsalError,
    PlaceUnusableError,
)
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.record import FinishedRun, digest_settings
from outlast._internal.assess.repeats import PendingTrial
from outlast._internal.assess.schedule import list_wanted_runs
from outlast._internal.assess.settling import settled_review
from outlast._internal.assess.trials import Settings, Trial, TrialIndex
from outlast._internal.assess.unfinished import DID_NOT_FINISH, ENDED_BEFORE_IT
from outlast._internal.assess.verdict import accepts_all, judge_assessment
from outlast._internal.base.clock import timestamp
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.wording import joined
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.program_names import manager_of_files, with_store_name
from outlast._internal.results.checkers.overload import NOT_BY_OVERLOAD
from outlast._internal.results.history.assessment import (
    AssessedFinding,
    Assessment,
    InconclusiveRun,
    TriedRemedy,
    UntestedItem,
)
from outlast._internal.results.history.coverage import open_duties, unaccepted_entries
from outlast._internal.results.history.review import REVIEW_KEY
from outlast._internal.results.report.postgresql_version import other_series_warning
from outlast._internal.results.report.versions import merged_versions, unobserved_in


class AssessmentState:
    """A plan and its journal. The verdict, the matrix and the next run follow from those two alone.

    Attributes:
        cases: The planned failures of the assessed files, followed by those that the simulation proposed.
        proposals: The results of the simulation.
        stop: Why the place cannot be used any longer, or None.
    """

    def __init__(self, plan: RunnablePlan, records: Iterable[FinishedRun] = ()) -> None:
        self.plan = plan
        self.trials = TrialIndex()
        self.proposals = suspects.Proposals(not_tested=_before_simulation(plan))
        self.stop: PlaceUnusableError | None = None
        self._records: list[FinishedRun] = []
        self._started = timestamp()
        self._remedied_specs: dict[tuple[str, ...], ClusterSpec] = {}
        usual = (experiment for experiment in plan.experiments if not experiment.is_of_change)
        self.cases = [self._open_case(experiment) for experiment in usual]
        change = plan.request.change
        self._rehearsal = ChangeRehearsal(change, plan, self.trials) if change else None
        precautions = system(plan.spec.system).fix_precautions(plan.spec, plan.review)
        self.search = FixSearch(self.cases, self._find_corrections(), precautions)
        self._fix_steps = FixStepsRehearsal(plan, self.trials, self.search.before)
        if self.cases and (error := plan.request.start.error):
            refusal = RunOutcome(
                seed=plan.request.seed, gap=error, error=error, is_cluster_error=True, is_refused=True
            )
            self.trials.add(FinishedRun(self.cases[0].first.key, refusal))
        for record in records:
            self.add(record)

    def add(self, record: FinishedRun) -> None:
        """Take in the journal's next record."""
        self._records.append(record)
        self.trials.add(record)

    def _open_case(self, experiment: Experiment) -> FailureCase:
        plan = self.plan
        return FailureCase(
            experiment,
            plan.request.objectives,
            self._remedied,
            selection=plan.selection,
            context=CaseContext(self.trials, plan.review),
        )

    def _find_corrections(self) -> Settings:
        plan = self.plan
        if not (self.cases and plan.has_review_errors) or plan.request.program or plan.selection.exits_first:
            return {}
        return CORRECTIONS if isinstance(self.cases[0].trial_with(CORRECTIONS), Trial) else {}

    def _remedied(self, experiment: Experiment, settings: Settings) -> Experiment:
        plan = self.plan
        if (texts := setting_texts(settings)) not in self._remedied_specs:
            own = system(plan.spec.system).remedied_spec(plan.spec, settings)
            if own is None and REVIEW_KEY in settings:
                raise UnavailableError("only files that run as written are corrected")
            self._remedied_specs[texts] = own or load_cluster(plan.place.store / "cluster.yaml", texts)
        return under_remedy(experiment, self._remedied_specs[texts], plan.request.objectives.rto_s)

    @property
    def is_complete(self) -> bool:
        """Whether all required runs are done, both without and with the proposed fix. Optional runs may remain."""
        return all(pending.is_extra for pending in self.list_wanted_runs())

    @property
    def all_cases(self) -> list[FailureCase]:
        """The tests of a change, followed by ``cases``."""
        return [*(self._rehearsal.cases if self._rehearsal else ()), *self.cases]

    def list_wanted_runs(self) -> Iterator[PendingTrial]:
        """Yield the runs that are wanted now, the most valuable first."""
        if self._rehearsal:
            yield from self._rehearsal.list_wanted_runs()
        yield from list_wanted_runs(self.cases, self.search, self._fix_steps.list_wanted_runs)

    def add_suspect(self, failure: FailureMode, suspicion: Suspicion, beside: Trial) -> None:
        """Queue a drill that the simulation proposed. It will use the same cluster settings as ``beside``."""
        objectives = self.plan.request.objectives
        try:
            experiment = experiment_of(failure, beside.experiment.spec, objectives.rto_s, self.plan.place)
        except (ConfigError, UnavailableError) as error:
            self.proposals.not_tested.append(
                UntestedItem(failure.drill.title or failure.drill.name, error.message)
            )
            return
        case = FailureCase(
            experiment,
            objectives,
            self._remedied,
            suspicion,
            context=CaseContext(self.trials, settings=beside.settings),
        )
        self.cases.append(case)

    def assessment(self, ended: result.Ended, elapsed_s: float) -> Assessment:
        """Return the result so far, without the diffs of its fixes."""
        plan, request, cases = self.plan, self.plan.request, self.all_cases
        runs = [run for case in standard_cases(cases) for run in case.first.outcomes]
        verdict = judge_assessment(plan, cases, cut_short=self._cut_short(ended))
        proposal = self.search.propose()
        fixed = proposal.retested
        findings = result.list_findings(cases, proposal, request.seed)
        recommendation = self._recommendation(proposal)
        recommendation = recommendation and self._fix_steps.judged(recommendation, proposal)
        coverage = coverage_of(plan, standard_cases(self.cases))
        tests = [(case.experiment, run) for case in standard_cases(self.cases) for run in case.first.outcomes]
        differences = result.differences_of(plan.differences, runs)
        versions = merged_versions(run.versions for _, run in tests)
        assessment = Assessment(
            verdict=verdict.value,
            selected_verdict=verdict.selected,
            reasons=verdict.reasons,
            coverage=coverage,
            coverage_with_fix=coverage_of(plan, fixed) if recommendation and fixed else (),
            review=(
                *settled_review(plan.review, tests, coverage),
                *result.server_review_of(cases, plan.review),
            ),
            tested_with_fix=result.tested_of(fixed) if recommendation else (),
            cluster=plan.described_cluster(),
            store=str(plan.place.store),
            replay=request.replay,
            simulated=self.proposals.effort,
            simulated_with_fix=self.proposals.with_fix,
            findings=tuple(map(despite_review_errors, findings)) if plan.has_review_errors else findings,
            objectives=request.objectives,
            tested=result.measured_of(cases),
            not_tested=tuple(self._list_untested(ended)),
            warnings=(*request.warnings, *run_caveats(cases, proposal), *self.proposals.warnings),
            recommendation=recommendation,
            sources=request.sources,
            ended=ended,
            started=self._started,
            duration_s=round(elapsed_s, 1),
            differences=differences,
            failed_start=failed_start_of(self.cases or cases),
            met_differences=result.met_differences_of(plan.differences, runs),
            versions=versions,
            version_warning=other_series_warning(versions, plan.spec.sections) if plan.place.has_labs else "",
            unobserved=unobserved_in(plan.spec.sections) if plan.place.has_labs else "",
            assumed=(*plan.assumed, *result.assumed_by([run for _, run in tests])),
            differences_accepted=accepts_all(plan, differences),
            only=plan.selection.only,
            accepted=plan.selection.accepted,
            not_selected=plan.left_out,
            place=plan.place.title,
            stopped=".\n".join(filter(None, [self.stop.message, self.stop.hint])) if self.stop else "",
            manager_of_files=manager_of_files(plan.spec),
            program=request.program.command if request.program else "",
            inconclusive_runs=tuple(
                _list_inconclusive(self._records, _list_offered_fixes(proposal, findings, recommendation))
            ),
            failure_verdicts=self._judge_failures(ended),
            rollout=self._rehearsal.result() if self._rehearsal else None,
        )
        return plan.place.completed(assessment)

    def _list_untested(self, ended: result.Ended) -> Iterator[UntestedItem]:
        plan = self.plan
        yield from result.untested_of(self.all_cases, ended)
        yield from plan.refused
        yield from plan.excluded_items(shortening=True)
        for left in plan.not_selected:
            yield UntestedItem(
                with_store_name(left.drill.title, plan.spec), f"{plan.selection.option} left it out"
            )
        yield from plan.excluded_items(shortening=False)
        yield from plan.untestable
        yield from self.proposals.not_tested

    def _judge_failures(self, ended: result.Ended) -> dict[str, str]:
        verdicts = {}
        for case in standard_cases(self.all_cases):
            if case.first.outcomes or ended != "exitfirst":
                verdicts[case.experiment.drill.name] = judge_failure(case).value
        return verdicts

    def _cut_short(self, ended: result.Ended) -> str:
        if isinstance(self.stop, FailedRehearsalError):
            return self.stop.message
        if self.stop and not isinstance(self.stop, AwaitsOperatorError):
            return "the cluster did not become healthy again"
        return DID_NOT_FINISH if ended == "interrupted" else ""

    def _recommendation(self, proposal: FixProposal) -> TriedRemedy | None:
        """Return the recommended change of settings, or None.

        The change is marked as unverified if it leaves a duty of a step untested, or an error in the review.
        """
        fixed = proposal.retested
        remedy = result.recommend_change(self.cases, proposal)
        if remedy is None or not remedy.verified:
            return remedy
        coverage = coverage_of(self.plan, fixed)
        if names := unaccepted_entries(coverage, self.plan.selection.accepted):
            return replace(remedy, verified=False, result=f"With this change, {joined(names)} never worked")
        if undone := next((duty for duty in open_duties(coverage) if duty.step), None):
            gap = f'With this change, the check "{undone.duty}" stayed untested: {undone.reason}'
            return replace(remedy, verified=False, result=gap)
        review = self.plan.place.review(fixed[0].experiment.spec)
        if review is None:
            review = self.plan.review
        review += result.server_review_of(fixed, review)
        error = next((item for item in review if item.severity == "error"), None)
        if error is None:
            return remedy
        left = f"{remedy.result}, but an error remains in {error.file}: {error.summary.rstrip('.')}"
        return replace(remedy, verified=False, result=f"{left}. {error.correction}")


def _list_offered_fixes(
    proposal: FixProposal, findings: Iterable[AssessedFinding], recommendation: TriedRemedy | None
) -> set[str]:
    """Return the digests of the changes that the report offers."""
    changes = [finding.remedy.settings for finding in findings if finding.remedy]
    if recommendation:
        changes.append(proposal.rounds[-1].remedy.settings)
    return set(map(digest_settings, changes))


def _list_inconclusive(records: Iterable[FinishedRun], fixes: Collection[str]) -> Iterator[InconclusiveRun]:
    """Yield the runs that left something open, with the user's own configuration or with one of the ``fixes``."""
    for record in records:
        run, fix = record.outcome, record.trial.fix
        if not run.gap or run.is_inapplicable or (fix and fix not in fixes):
            continue
        reason = run.gap.partition("\n")[0].partition(NOT_BY_OVERLOAD)[0]
        seen = tuple(summary for summary in run.seen if summary != reason)
        if run.found:
            reason = f"its finding counts, but the run is incomplete: {reason}"
        yield InconclusiveRun(record.trial.failure, bool(fix), reason, seen, run.store)


def _before_simulation(plan: RunnablePlan) -> list[UntestedItem]:
    """Return what the report says about the simulation until it has run."""
    if not plan.place.explores:
        return []
    if plan.simulates:
        reason = ENDED_BEFORE_IT
    elif plan.request.simulate:
        reason = f"{plan.selection.option} turns that search off"
    else:
        reason = "the simulation was turned off"
    return [UntestedItem(suspects.WHAT, reason)]
