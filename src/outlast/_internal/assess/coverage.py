"""Combines the steps of the tour into the matrix of hosts and duties."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from outlast._internal.assess.cases import FailureCase
from outlast._internal.assess.judge import unaccepted_findings
from outlast._internal.assess.plan import RunnablePlan
from outlast._internal.base.lab_differences import assumptions_in
from outlast._internal.results.history.coverage import WHOLE_CLUSTER, HostDuty, combined
from outlast._internal.results.history.duties import ARCHIVES


def coverage_of(plan: RunnablePlan, cases: Sequence[FailureCase]) -> tuple[HostDuty, ...]:
    """Return each duty's state. A duty that several steps test is proved only if all of them proved it."""
    duties = [duty for case in cases for duty in _duties_of(case)]
    duties = list(_judge_entries(duties, plan))
    duties = list(_without_guessed_proofs(duties, plan))
    for failure in plan.not_selected:
        duties += [
            replace(duty, reason=f"not run, because of {plan.selection.option}") for duty in failure.duties
        ]
    for left in plan.excluded:
        duties += [
            replace(duty, reason=left.reason, is_testable=left.shortens_list) for duty in left.failure.duties
        ]
    seen = {duty.task for duty in duties}
    steps = [case for case in cases if case.experiment.failure.duties]
    is_excused = bool(steps) and all(map(_excuses_probes, steps))
    for duty in plan.feature_duties:
        if duty.task not in seen and not plan.place.has_labs:
            reason = "only a lab probes this separately"
            duties.append(replace(duty, reason=reason, is_testable=False, risks=()))
        elif duty.task not in seen:
            reason = (
                duty.reason
                or "only the tests in which each node takes over check this, and none got that far"
            )
            duties.append(replace(duty, reason=reason, is_accepted=is_excused))
    # A port or a slot belongs to the whole cluster, until a host is blamed for its failure.
    blamed = {duty.task for duty in duties if duty.state == "failed"}
    return tuple(
        duty
        for duty in combined(duties)
        if duty.state == "failed" or duty.host != WHOLE_CLUSTER or duty.task not in blamed
    )


def _judge_entries(duties: Sequence[HostDuty], plan: RunnablePlan) -> Iterator[HostDuty]:
    """Name the ports, databases and logins, and apply ``--accept`` to those that worked in no run."""
    names = {duty.task: duty.name for duty in plan.feature_duties}
    proved = {duty.task for duty in duties if duty.state == "proved"}
    for duty in duties:
        if not duty.never_worked:
            yield replace(duty, name=names.get(duty.task, ""))
        elif duty.task in proved:
            yield replace(
                duty, never_worked=False, reason=f"it worked in one run, but in another, {duty.reason}"
            )
        elif plan.selection.accepts(duty.name):
            yield replace(duty, is_accepted=True)
        else:
            yield duty


def _without_guessed_proofs(duties: Sequence[HostDuty], plan: RunnablePlan) -> Iterator[HostDuty]:
    """Count a duty as untested if a guess in the cluster's favour is all that proved it."""
    guesses = {guess.duty: guess for guess in plan.open_guesses}
    for duty in duties:
        guess = guesses.get(duty.duty)
        if duty.reads_archive:
            guess = guesses.get(ARCHIVES.label, guess)
        if duty.state == "proved" and guess:
            yield replace(duty, state="untested", reason=f"{guess.yours}, and {guess.lab} [{guess.name}]")
        else:
            yield duty


def _excuses_probes(step: FailureCase) -> bool:
    """Return whether a step need not reach the ports and slots, because the user accepts its failure."""
    # With --only, the steps that were left out could probe them, and there is no pass anyway.
    is_accepted = step.is_accepted_by_name or (step.is_downtime_accepted and bool(step.selection.only))
    return is_accepted and any(run.has_failed_duty for run in step.first.outcomes)


def _duties_of(case: FailureCase) -> Iterator[HostDuty]:
    runs = case.first.outcomes
    is_tolerated = bool(case.findings()) and not unaccepted_findings([case])
    decided = []
    for run in runs:
        assumed = assumptions_in(run.differences)
        decided += [duty.assuming(*assumed) for duty in run.duties if duty.is_decided]
    for duty in decided:
        yield replace(duty, is_accepted=is_tolerated and duty.state == "failed")
    has_failed = any(duty.state == "failed" for duty in decided)
    reason = "its test ended at an earlier failure" if runs else "its test has not run"
    if runs and not has_failed:
        reason = runs[-1].gap or reason
    for duty in case.experiment.failure.duties:
        if not any((duty.host, duty.task) == (other.host, other.task) for other in decided):
            is_excused = case.is_accepted_by_name or (has_failed and duty.kind.risks_only_downtime)
            yield replace(duty, reason=reason, is_accepted=is_tolerated and is_excused)
