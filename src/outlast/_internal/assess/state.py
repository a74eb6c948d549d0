"""What an assessment has learnt so far, and the result that follows from it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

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
from outlast._internal.assess.coverage import coverage_of
from outlast._internal.assess.experiment import Experiment, experiment_of, under_remedy
from outlast._internal.assess.fix import listed, rounds_of
from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.patch_writer import CORRECTIONS
from outlast._internal.assess.place import (
    AwaitsOperatorError,
    PlaceUnusableError,
)
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.assess.schedule import wishes
from outlast._internal.assess.settling import settled_review
from outlast._internal.assess.verdict import judge
from outlast._internal.base.clock import timestamp
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import (
    Assessment,
    TriedRemedy,
    UntestedItem,
)
from outlast._internal.results.history.coverage import open_duties
from outlast._internal.results.history.review import REVIEW_KEY
from outlast._internal.results.report.versions import merged_versions, unobserved_in


class AssessmentState:
    """The runs of a plan so far.

    Attributes:
        cases: The planned failures, followed by those that the simulation proposed.
        proposals: The results of the simulation.
        stop: Why the place cannot be used any longer, or None.
    """

    def __init__(self, plan: RunnablePlan) -> None:
        request, spec = plan.request, plan.spec
        self.plan = plan
        self.cases = [
            FailureCase(experiment, request.objectives, self._remedied, selection=plan.selection)
            for experiment in plan.experiments
        ]
        for case in self.cases:
            case.review = plan.review
        self.proposals = suspects.Proposals(not_tested=_before_simulation(plan))
        self.stop: PlaceUnusableError | None = None
        self._started = timestamp()
        self._remedied_specs: dict[tuple[str, ...], ClusterSpec] = {}
        lead = self.cases[0]
        if plan.has_review_errors and not request.program and isinstance(lead.trial_with(CORRECTIONS), Trial):
            lead.corrections = CORRECTIONS
        lead.precautions = system(spec.system).fix_precautions(spec, plan.review)
        if error := request.start.error:
            refusal = RunOutcome(
                seed=request.seed, gap=error, error=error, is_cluster_error=True, is_refused=True
            )
            lead.first.outcomes.append(refusal)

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
        return all(wish.is_extra for wish in wishes(self.cases))

    @property
    def fixed(self) -> list[FailureCase]:
        """The failures that are retested with the most recently proposed fix, or [] if no fix has been proposed."""
        return [case for last in rounds_of(self.cases)[-1:] for case in last.cases.values()]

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
        case = FailureCase(experiment, objectives, self._remedied, suspicion)
        case.first.settings = beside.settings
        self.cases.append(case)

    def assessment(self, ended: result.Ended, elapsed_s: float) -> Assessment:
        """Return the result so far, without the diffs of its fixes."""
        plan, request, cases = self.plan, self.plan.request, self.cases
        runs = [run for case in listed(cases) for run in case.first.outcomes]
        verdict = judge(plan, cases, cut_short=self._cut_short(ended))
        fixed, findings = self.fixed, result.findings_of(cases, request.seed)
        recommendation = self._recommendation(fixed)
        coverage = coverage_of(plan, listed(cases))
        tests = [(case.experiment, run) for case in listed(cases) for run in case.first.outcomes]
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
            tested=result.tested_of(cases),
            not_tested=(
                *result.untested_of(cases, ended),
                *plan.refused,
                *plan.excluded_items(shortening=True),
                *(UntestedItem(left.drill.title, "--only left it out") for left in plan.not_selected),
                *plan.excluded_items(shortening=False),
                *plan.untestable,
                *self.proposals.not_tested,
            ),
            warnings=(*request.warnings, *run_caveats(cases), *self.proposals.warnings),
            recommendation=recommendation,
            sources=request.sources,
            ended=ended,
            started=self._started,
            duration_s=round(elapsed_s, 1),
            differences=result.differences_of(plan.differences, runs),
            versions=merged_versions(run.versions for run in runs),
            unobserved=unobserved_in(plan.spec.sections) if plan.place.has_labs else "",
            assumed=plan.assumed,
            differences_accepted=plan.spec.accept_differences,
            only=plan.selection.only,
            accepted=plan.selection.accepted,
            not_selected=plan.left_out,
            place=plan.place.title,
            stopped=".\n".join(filter(None, [self.stop.message, self.stop.hint])) if self.stop else "",
            program=request.program.command if request.program else "",
        )
        return plan.place.completed(assessment)

    def _cut_short(self, ended: result.Ended) -> str:
        if self.stop and not isinstance(self.stop, AwaitsOperatorError):
            return "the cluster did not become healthy again"
        return "the assessment did not finish" if ended == "interrupted" else ""

    def _recommendation(self, fixed: Sequence[FailureCase]) -> TriedRemedy | None:
        """Return the recommended change of settings, or None.

        The change is marked as unverified if it leaves a duty of a step untested, or an error in the review.
        """
        remedy = result.recommendation_of(self.cases)
        if remedy is None or not remedy.verified:
            return remedy
        if steps := [duty.step for duty in open_duties(coverage_of(self.plan, fixed)) if duty.step]:
            return replace(
                remedy, verified=False, result=f"With this change, {steps[0]} left a duty untested"
            )
        review = self.plan.place.review(fixed[0].experiment.spec)
        if review is None:
            review = self.plan.review
        review += result.server_review_of(fixed, review)
        error = next((item for item in review if item.severity == "error"), None)
        if error is None:
            return remedy
        left = f"{remedy.result}, but an error remains in {error.file}: {error.summary.rstrip('.')}"
        return replace(remedy, verified=False, result=f"{left}. {error.correction}")


def _before_simulation(plan: RunnablePlan) -> list[UntestedItem]:
    """Return what the report says about the simulation until it has run."""
    if not plan.place.explores:
        return []
    if plan.simulates:
        reason = "the assessment ended before it"
    elif plan.request.simulate:
        reason = "--only turns the simulation off"
    else:
        reason = "the simulation was turned off"
    return [UntestedItem(suspects.WHAT, reason)]
