"""Turns the runs of an assessment into its findings, its table of RPO and RTO, and its verdict."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, Literal

from outlast._internal.assess.advice import NO_KNOWN_SETTING, ReportAdvice
from outlast._internal.assess.cases import (
    SEVERITY,
    CombinedFix,
    Confirmed,
    FailureCase,
    Proof,
    grouped,
    settings_text,
)
from outlast._internal.assess.evidence import explain
from outlast._internal.assess.fix import FixProposal
from outlast._internal.assess.judge import is_tested, standard_cases, unaccepted_findings
from outlast._internal.assess.lab_place import drill_command
from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.assess.repair.naming import list_leading_predictions, name_suspects
from outlast._internal.assess.repair.rounds import FixRound
from outlast._internal.assess.repeats import cannot_start
from outlast._internal.assess.settling import predicted_advice, predicted_cause
from outlast._internal.assess.trials import Settings, Trial
from outlast._internal.assess.unfinished import WAS_INTERRUPTED
from outlast._internal.assess.waivers import Waiver
from outlast._internal.base.lab_differences import LabDifference, assumptions_in
from outlast._internal.base.wording import joined, sentence
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.places.as_written.program_names import with_store_name
from outlast._internal.results.checkers.causes.novelty import drop_bystanders
from outlast._internal.results.checkers.fault_effects import NO_FAULT
from outlast._internal.results.checkers.overload import NOT_BY_OVERLOAD
from outlast._internal.results.history.assessment import (
    DOWNTIME_KINDS,
    AssessedFinding,
    FindingKind,
    TestedFailure,
    TriedRemedy,
    UntestedItem,
)
from outlast._internal.results.history.coverage import SITE_TAKEOVER
from outlast._internal.results.history.diagnosis import SuspectLine
from outlast._internal.results.history.review import REVIEW_KEY, ReviewItem

Ended = Literal["complete", "budget", "interrupted", "stopped", "exitfirst"]

_SUSPECTED: Final = {
    FindingKind.LOST_WRITES: "Committed writes were lost in the simulation",
    FindingKind.TWO_WRITERS: "A second primary committed writes in the simulation",
    FindingKind.NO_FAILOVER: "The cluster was left without a primary in the simulation",
    FindingKind.NO_REJOIN: "A node did not rejoin in the simulation",
    FindingKind.SLOW_RECOVERY: "Writes stopped for too long in the simulation",
    FindingKind.NEEDLESS_FAILOVER: "The primary was demoted unnecessarily in the simulation",
}
_ENDED_BEFORE: Final = {
    "interrupted": WAS_INTERRUPTED,
    "stopped": "the assessment had to stop",
    "exitfirst": "--exitfirst ended the assessment",
}
_LOG_LINES_SHOWN: Final = 3
_SEE_DUTY: Final = "Correct what the failed check names, and assess again."
_CUT_SHORT: Final = "Writes did not resume unaided, but Outlast did not wait for as long as your RTO"
_AFTER_SEVERAL_LOSSES: Final = (
    "Your RTO does not judge a second loss, and the time in which too few hosts were up is not counted"
)
_AFTER_PROMOTION: Final = (
    "Your RTO does not judge a promotion, and the time that you need to decide on it is not counted"
)
_ONLY_ON_REUSED_LAB: Final = (
    "It showed only once the lab had recovered from an earlier test; a rerun may pass."
)


def list_findings(
    cases: Sequence[FailureCase], proposal: FixProposal, seed: int
) -> tuple[AssessedFinding, ...]:
    """Return the confirmed findings, followed by one entry for each kind of unconfirmed simulation finding."""
    usual = [case for case in cases if not case.experiment.is_of_change]
    is_harmless = _does_no_harm(usual, proposal)
    advice = ReportAdvice()
    # Register the recommended change first, so that its settings take precedence over other advice.
    _recommended(usual, proposal, advice)
    confirmed = [
        _confirmed(_worst_first(group, proposal), proposal, advice, is_harmless=is_harmless)
        for group in grouped(cases, proposal.offered)
    ]
    suspects: dict[FindingKind, list[FailureCase]] = {}
    for case in cases:
        if (kind := case.first.suspected) and not case.first.showing(kind):
            suspects.setdefault(kind, []).append(case)
    suspected = [
        _suspected(kind, suspects[kind], seed) for kind in sorted(suspects, key=SEVERITY.__getitem__)
    ]
    return (*confirmed, *suspected)


def _worst_first(group: Sequence[Confirmed], proposal: FixProposal) -> list[Confirmed]:
    """Let the largest finding represent its group, so that it has the table's figure. A proved line matters more."""
    return sorted(group, key=lambda found: (not proposal.lines.cure_of(found), -found.size(found.worst)))


def _replay(trial: Trial | None, seed: int) -> str:
    if trial is None:
        return ""
    experiment = trial.experiment
    if experiment.failure.origin == "simulation":  # --only has no name for it
        return drill_command(trial.file, seed)
    return experiment.place.replay(experiment.drill.name, seed, file=trial.file, has_fix=bool(trial.settings))


def _confirmed(
    group: Sequence[Confirmed], proposal: FixProposal, advice: ReportAdvice, *, is_harmless: bool
) -> AssessedFinding:
    lead = group[0]
    trial, worst = lead.case.first, lead.worst
    remedy = None
    if (lead.kind, worst.found[lead.kind].rules) not in _causes_left(proposal):
        remedy = _remedy(lead, proposal.offered, is_harmless=is_harmless)
    no_remedy = advice.adopt(remedy.settings) if remedy else _no_remedy(lead, proposal, advice)
    sighting = _describe(lead, proposal, is_cured=bool(remedy and remedy.has_cured))
    log_lines = drop_bystanders(
        sighting.log_lines, sighting.stuck_host, sighting.stuck_program, sighting.stuck_problem
    )
    return AssessedFinding(
        kind=lead.kind,
        status="confirmed",
        summary=sighting.summary,
        failure=trial.experiment.title,
        other_failures=tuple(other.case.experiment.title for other in group[1:]),
        drill_file=trial.file,
        runs=len(trial.judging(lead.kind)),
        failed=len(trial.showing(lead.kind)),
        acked_lost=worst.acked_lost,
        lost_window_s=worst.lost_window_s,
        two_writers_s=worst.two_writers_s,
        outage_s=worst.outage_s,
        outage_ended=worst.outage_ended,
        accepted=lead.is_accepted,
        remaining_risk=lead.is_risk,
        accepted_by_name=lead.is_accepted_by_name,
        by_design=lead.by_design,
        cause=with_store_name(sighting.cause, trial.experiment.spec),
        caused_by_cluster=sighting.caused_by_cluster,
        timeline=sighting.timeline,
        replay=_replay(trial, worst.seed),
        store=worst.store,
        remedy=None if no_remedy else remedy,
        no_remedy=no_remedy,
        suspects=name_suspects(lead, proposal),
        log_lines=tuple(log_lines[:_LOG_LINES_SHOWN]),
        stuck_host=sighting.stuck_host,
        stuck_program=sighting.stuck_program,
        stuck_problem=sighting.stuck_problem,
        proof_store=_find_proof(lead, proposal),
        excuse=_excuse(lead),
    )


def _excuse(finding: Confirmed) -> str:
    if finding.waiver is not Waiver.NOT_BY_CHANGE:
        return ""
    return finding.case.excuse_for(finding.kind, finding.case.first.showing(finding.kind))


def _find_proof(finding: Confirmed, proposal: FixProposal) -> str:
    """Return the directory of the run in which edits of lines cured a finding, or ""."""
    cure = proposal.lines.cure_of(finding)
    outcome = finding.attempt(cure.settings).outcome if cure else None
    return outcome.store if outcome else ""


def _describe(finding: Confirmed, proposal: FixProposal, *, is_cured: bool) -> Occurrence:
    """Return the worst occurrence of a finding, with what the review and the other runs add to its cause."""
    case = finding.case
    worst = finding.worst
    predictions = finding.predictions if is_cured else list_leading_predictions(finding, proposal)
    cure = proposal.lines.cure_of(finding)
    if cure:  # the experiment outranks a warning about another line
        proved = {suspect.place for suspect in proposal.lines.list_suspects(finding)}
        predictions = [item for item in predictions if f"{relative_name(item.file)}:{item.line}" in proved]
    is_settled = bool(is_cured or cure or predictions or finding.is_risk or case.experiment.program)
    suspects = name_suspects(finding, proposal)
    occurrence = _without_needless_scripts(worst.found[finding.kind], suspects)
    occurrence = explain(occurrence, proposal.lines.hypotheses.passing, is_settled=is_settled)
    summary = _summary_with_detours(finding)
    causes = [occurrence.cause]
    if reason := finding.intended_wait:
        summary = (
            f"Writes stopped for {finding.size(worst):.1f} s, and with these settings only a repair ends that"
        )
        causes = [sentence(reason[0].upper() + reason[1:])]
    elif finding.kind is FindingKind.SLOW_RECOVERY and not finding.is_risk and _was_cut_short(case, worst):
        causes.insert(0, sentence(_CUT_SHORT))
    is_proved = any(suspect.is_proved for suspect in suspects)
    causes.insert(0, predicted_cause(predictions, is_proved=is_proved))
    has_had_new_lab = not all(run.on_reused_lab for run in case.first.outcomes)
    is_only_on_reused = all(run.on_reused_lab for run in case.first.showing(finding.kind))
    if has_had_new_lab and is_only_on_reused and not finding.is_risk:
        causes.append(_ONLY_ON_REUSED_LAB)
    return replace(occurrence, summary=summary, cause=" ".join(filter(None, causes)))


def _without_needless_scripts(occurrence: Occurrence, suspects: Sequence[SuspectLine]) -> Occurrence:
    """Do not point to the scripts that merely ran, if the best suspect is another file of the stuck host."""
    if not suspects or suspects[0].host != occurrence.stuck_host:
        return occurrence
    named = [path for path in occurrence.called_scripts if suspects[0].file.endswith(path)]
    return replace(occurrence, called_scripts=tuple(named))


def _summary_with_detours(finding: Confirmed) -> str:
    """Return the worst run's summary, and that of a run for each other node that the same step lost."""
    by_detour: dict[str, str] = {}
    for run in (finding.worst, *finding.case.first.showing(finding.kind)):
        by_detour.setdefault(run.detour, run.found[finding.kind].summary)
    return "; ".join(dict.fromkeys(by_detour.values()))


def _remedy(finding: Confirmed, fix: CombinedFix | None = None, *, is_harmless: bool) -> TriedRemedy | None:
    if (chosen := finding.remedy(fix)) is None:
        return None
    remedy, attempt = chosen
    outcome, result, is_gone = attempt.outcome, attempt.result, attempt.proof is Proof.VERIFIED
    is_verified = is_gone and is_harmless and not finding.is_accepted
    if is_gone and not is_verified:
        result = (
            f"It did not recur ({result}), but the other tests have not confirmed that the change is safe"
        )
    return TriedRemedy(
        settings=_public(remedy.settings),
        corrects_review=REVIEW_KEY in remedy.settings,
        cost=remedy.cost,
        verified=is_verified,
        has_cured=is_gone,
        result=result,
        acked_lost=outcome.acked_lost if outcome else None,
        outage_s=outcome.outage_s if outcome else None,
        replay=_replay(attempt.trial, outcome.seed) if outcome else "",
        store=outcome.store if outcome else "",
    )


def _no_remedy(finding: Confirmed, proposal: FixProposal, advice: ReportAdvice) -> str:
    if finding.case.experiment.program:
        return finding.worst.found[finding.kind].advice
    if finding.is_risk:
        if finding.worst.remaining_risk:
            return sentence(finding.risk)
        reason = sentence(finding.risk)
        return f"{reason} {advice.without_remedy(finding)}".rstrip()
    if finding.is_accepted_by_name:
        what = "downtime" if finding.case.is_downtime_accepted else "failure"
        return f"No fix was sought, because you accept this {what}."
    if finding.case.suspicion is not None:
        return advice.without_remedy(finding) or "Fixes are tested only for the standard tests."
    if finding.case.experiment.is_of_change:
        return finding.worst.found[finding.kind].advice or "No fix is sought for the steps of a change."
    if finding.case.selection.exits_first:
        return "No fix was sought, because of --exitfirst."
    searched = proposal.lines.describe_outcome(finding)
    if searched and proposal.lines.cure_of(finding):
        return searched
    disproved, result = proposal.rejected.get(finding.key, ({}, ""))
    spec = finding.case.experiment.spec
    tried = f"With {settings_text(disproved, spec)}: {sentence(result)}" if disproved else ""
    predictions = list_leading_predictions(finding, proposal)
    untried = [item for item in predictions if f"{REVIEW_KEY}.{item.rule}" not in disproved]
    next_step = predicted_advice(untried) or advice.without_remedy(finding)
    fallback = _SEE_DUTY if finding.worst.has_failed_duty else NO_KNOWN_SETTING
    return " ".join(filter(None, [tried, searched, next_step])) or fallback


def _suspected(kind: FindingKind, cases: Sequence[FailureCase], seed: int) -> AssessedFinding:
    case = cases[0]
    trial = case.first
    return AssessedFinding(
        kind=kind,
        status="suspected",
        summary=_SUSPECTED[kind],
        failure=case.experiment.title,
        other_failures=tuple(other.experiment.title for other in cases[1:]),
        drill_file=trial.file,
        runs=len(trial.judging(kind)),
        failed=0,
        timeline=case.suspicion.timeline if case.suspicion else (),
        replay=_replay(trial, seed),
        no_remedy="Fixes are tested only for confirmed findings.",
    )


def recommend_change(cases: Sequence[FailureCase], proposal: FixProposal) -> TriedRemedy | None:
    """Return the recommended configuration change, which addresses all findings together, or None.

    It is marked as verified only if the standard failures were run again with the change and passed.
    """
    return _recommended(cases, proposal, ReportAdvice())


def tested_of(cases: Sequence[FailureCase]) -> tuple[TestedFailure, ...]:
    """Return the worst RPO and RTO of each failure that has a usable run."""
    return tuple(_tested(case, runs) for case in cases if (runs := _evidence(case)))


def measured_of(cases: Sequence[FailureCase]) -> tuple[TestedFailure, ...]:
    """Return ``tested_of``, and also the figures of each failure whose runs were measured but could not be judged."""
    rows = []
    for case in cases:
        if runs := _evidence(case):
            rows.append(_tested(case, runs))
        elif runs := _measurements(case):
            rows.append(_unjudged(case, runs[-1]))
    return tuple(rows)


def _measurements(case: FailureCase) -> list[RunOutcome]:
    return [outcome for outcome in case.first.outcomes if outcome.is_measured]


def _unjudged(case: FailureCase, run: RunOutcome) -> TestedFailure:
    row = _tested(case, [run])
    note = f"no verdict: {run.gap.partition(NOT_BY_OVERLOAD)[0]}"
    return replace(row, meets_rpo=None, meets_rto=None, note=note, is_conclusive=False)


def _evidence(case: FailureCase) -> list[RunOutcome]:
    return [outcome for outcome in case.first.outcomes if outcome.is_evidence]


def _tested(case: FailureCase, runs: Sequence[RunOutcome]) -> TestedFailure:
    experiment, trial = case.experiment, case.first
    worst = max(runs, key=lambda run: (run.acked_lost or 0, len(run.found)))
    losses = trial.showing(FindingKind.LOST_WRITES)
    # Overload may have prolonged the outage of an inconclusive run, unless that outage is one of its findings.
    timed = [run for run in runs if not run.gap or run.found.keys() & DOWNTIME_KINDS] or runs
    outage_s = max((run.outage_s for run in timed if run.outage_s is not None), default=None)
    row = TestedFailure(
        name=experiment.drill.name,
        title=experiment.title,
        origin=experiment.failure.origin,
        acked=worst.acked,
        acked_lost=worst.acked_lost,
        lost_window_s=worst.lost_window_s,
        two_writers_s=max((run.two_writers_s for run in runs if run.two_writers_s is not None), default=None),
        outage_s=outage_s,
        meets_rpo=all(map(case.accepts, losses)) if trial.judging(FindingKind.LOST_WRITES) else None,
        meets_rto=None,
        replay=_replay(trial, worst.seed),
        store=worst.store,
        fails_with=tuple(finding.kind for finding in unaccepted_findings([case])),
        outage_ended=all(run.outage_ended for run in timed),
        recovery_s=max((run.recovery_s for run in timed if run.recovery_s is not None), default=None),
        accepted=case.is_accepted_by_name,
        guesses=_guesses(case, runs),
        down_part=timed[0].down_part if all(run.down_part for run in timed) else "",
        compared=worst.compared,
        not_compared=worst.not_compared,
        downtime_accepted=case.is_downtime_accepted,
        accepted_kinds=tuple(finding.kind for finding in case.findings() if finding.is_accepted_by_name),
    )
    if case.suspicion is not None:
        where = "with the recommended change" if trial.settings else "on your configuration"
        note = f"the simulation proposed it, so it does not decide the verdict; it ran {where}"
        return replace(row, meets_rpo=row.meets_rpo or None, note=note)
    if reason := next((finding.risk for finding in case.findings() if finding.is_risk), ""):
        return replace(row, remaining_risk=reason, note=f"a remaining risk: {reason}")
    if experiment.is_second_loss:
        has_stayed_down = not DOWNTIME_KINDS.isdisjoint((*row.fails_with, *row.accepted_kinds))
        return replace(row, meets_rto=False) if has_stayed_down else replace(row, note=_AFTER_SEVERAL_LOSSES)
    if experiment.drill.name == SITE_TAKEOVER:
        return replace(row, note=_AFTER_PROMOTION)
    rto_s = case.objectives.rto_s
    is_judged = trial.judging(FindingKind.SLOW_RECOVERY) or any(_is_surely_late(case, run) for run in runs)
    if not trial.is_complete and not is_judged:
        if all(run.gap == NO_FAULT for run in runs) and row.outage_ended and not row.acked_lost:
            # An undisturbed cluster's figures would read as this test's result.
            return replace(row, acked_lost=None, outage_s=None, meets_rpo=None, note=NO_FAULT)
        return replace(row, note=f"The downtime was not checked: {runs[-1].gap}")
    if (experiment.program or case.is_accepted_by_name) and not trial.is_complete and not row.fails_with:
        return replace(row, note=f"no verdict: {runs[-1].gap}")
    if all(_was_cut_short(case, run) for run in timed):
        return replace(row, note=_CUT_SHORT)
    is_late = FindingKind.SLOW_RECOVERY in (*row.fails_with, *row.accepted_kinds)
    if rto_s is not None and outage_s is not None:
        is_too_long = experiment.drill.unaided and outage_s > rto_s
        is_late = is_late or is_too_long or not row.outage_ended
    if (
        worst.found.keys() & {FindingKind.NO_FAILOVER, FindingKind.TWO_WRITERS}
        and not worst.recovered_unaided
        and not (experiment.drill.tour and row.outage_ended)  # a step also heals the faults that prepare it
    ):
        note = "the outage lasted at least until Outlast removed the fault"
    else:
        note = experiment.failure.needs_manual_recovery
    if is_late:
        return replace(row, meets_rto=False, note=note)
    if rto_s is None or outage_s is None or note:
        return replace(row, meets_rto=None, note=note)
    return replace(row, meets_rto=True, note=note)


def _guesses(case: FailureCase, runs: Sequence[RunOutcome]) -> tuple[str, ...]:
    """Return the guesses that can decide a failure, and those that its runs were seen to depend on."""
    if not case.experiment.place.has_labs:
        return ()
    seen = [difference for run in runs for difference in run.differences if difference.is_guess]
    texts = (f"{difference.yours}, so the lab supplied it" for difference in seen if difference.decisive)
    return tuple(dict.fromkeys((*case.experiment.failure.guesses, *texts, *assumptions_in(seen))))


def assumed_by(runs: Sequence[RunOutcome]) -> tuple[str, ...]:
    """Return what some runs took for granted, because the user's files cannot state it."""
    of_duties = [clause for run in runs for duty in run.duties for clause in duty.assumed]
    differences = [difference for run in runs for difference in run.differences]
    return tuple(dict.fromkeys([*of_duties, *assumptions_in(differences)]))


def _is_surely_late(case: FailureCase, run: RunOutcome) -> bool:
    """Return whether a run's confirmed outage never ended or exceeded the RTO, whatever else the run left open."""
    if run.outage_s is None or DOWNTIME_KINDS.isdisjoint(run.found):
        return False
    rto_s = case.objectives.rto_s
    is_too_long = case.experiment.drill.unaided and rto_s is not None and run.outage_s > rto_s
    return is_too_long or not run.outage_ended


def _was_cut_short(case: FailureCase, run: RunOutcome) -> bool:
    """Return whether a run stopped waiting for an outage to end before the user's RTO had passed."""
    rto_s = case.objectives.rto_s
    if rto_s is None or run.outage_ended or run.outage_s is None or case.experiment.is_second_loss:
        return False
    return run.outage_s + case.experiment.allowance_s <= rto_s


def untested_of(cases: Sequence[FailureCase], ended: Ended) -> Iterator[UntestedItem]:
    """Yield each failure without a usable run, with the reason. Skip the simulation's proposals that never ran."""
    no_time = _ENDED_BEFORE.get(ended, "the time budget ran out")
    has_no_start = cannot_start(standard_cases(cases))  # a warning gives the cause
    if has_no_start:
        is_programs = any(run.is_program_error for case in cases for run in case.first.outcomes)
        no_time = f"{'your program' if is_programs else 'the cluster'} does not start"
    for case in cases:
        outcomes = case.first.outcomes
        if _evidence(case) or _measurements(case):
            continue
        is_unrehearsed = case.experiment.is_of_change and outcomes and outcomes[-1].is_refused
        if is_unrehearsed or (outcomes and outcomes[-1].is_inapplicable):
            yield UntestedItem(case.experiment.title, outcomes[-1].gap)
        elif outcomes and not has_no_start:
            yield UntestedItem(case.experiment.title, f"the run was inconclusive: {outcomes[-1].gap}")
        elif case.suspicion is None:
            yield UntestedItem(case.experiment.title, no_time)


def rpo_caveat(cases: Sequence[FailureCase]) -> Iterator[str]:
    """Yield a warning if some data was lost but the loss was within the user's RPO.

    The warning is needed because production's load may be much heavier than the test's, and would then lose more.
    """
    losses = [
        finding for case in cases for finding in case.findings() if finding.kind is FindingKind.LOST_WRITES
    ]
    accepted = [loss for loss in losses if loss.is_allowed and loss.case.suspicion is None]
    rates = [load.rate_per_s for finding in accepted for load in finding.case.experiment.drill.workloads()]
    if rate := max(filter(None, rates), default=None):
        yield (
            f"The accepted data loss was measured at about {rate:g} writes per second. More data would be lost under "
            "a heavier load or with a lagging standby."
        )


def _recommended(
    cases: Sequence[FailureCase], proposal: FixProposal, advice: ReportAdvice
) -> TriedRemedy | None:
    """Return the latest proposed change with its test results, or None if there is none or it fixed nothing."""
    if not proposal.rounds:
        return None
    last, before = proposal.rounds[-1], standard_cases(cases)
    settings, after = last.remedy.settings, list(last.cases.values())
    attempts = [finding.attempt(settings) for finding in unaccepted_findings(before)]
    if REVIEW_KEY not in settings and all(attempt.proof is Proof.FAILED for attempt in attempts):
        return None
    runs = [run for case in after for run in case.first.outcomes]
    timed = [run for case in after if not case.experiment.is_second_loss for run in case.first.outcomes]
    advice.adopt(settings)
    problems = [*_lost_recovery(before, last), *last.refused, *_remaining(unaccepted_findings(after), advice)]
    if cannot_start(after):
        problems.append(f"The changed cluster does not start: {runs[-1].gap}")
    done = sum(
        case.first.is_complete or is_tested(case) or bool(unaccepted_findings([case])) for case in after
    )
    if done < len(after) or not (problems or last.is_complete):
        verb = "has" if done == 1 else "have"
        judged = f"Only {done} of the {len(after)} tests {verb}" if done else "No test has"
        problems.append(f"{judged} a verdict with this change")
    problems = problems or [attempt.result for attempt in attempts if attempt.proof is not Proof.VERIFIED][:1]
    return TriedRemedy(
        settings=_public(settings),
        cost=last.remedy.cost,
        verified=not problems and not before[0].selection.is_shortened,
        result=". ".join(dict.fromkeys(problem.removesuffix(".") for problem in problems))
        or _success(before, after),
        acked_lost=max((run.acked_lost for run in runs if run.acked_lost is not None), default=None),
        outage_s=max((run.outage_s for run in timed if run.outage_s is not None), default=None),
        corrects_review=REVIEW_KEY in settings,
        has_cured=proposal.has_cured,
    )


def _success(before: Sequence[FailureCase], after: Sequence[FailureCase]) -> str:
    if after[0].selection.is_shortened:
        return "With this change, the selected tests pass. The others were not run with it"
    excused = [
        case.experiment.drill.name
        for case in after
        if any(finding.is_risk or finding.is_accepted_by_name for finding in case.findings())
    ]
    not_run = after[0].selection.not_allowed
    caveat = f". It was not tested with {joined(not_run)}" if not_run else ""
    if excused:
        which = "are accepted or remaining risks" if excused[1:] else "is accepted or a remaining risk"
        return (
            f"With this change, the cluster passed all tests except {joined(excused)}, which {which}{caveat}"
        )
    added = max(0, len(after) - len(before))
    more = f", and {added} more that only the changed cluster needs" if added else ""
    return f"With this change, the cluster passed all {len(after) - added} tests{more}{caveat}"


def _does_no_harm(cases: Sequence[FailureCase], proposal: FixProposal) -> bool:
    """Return whether every standard failure has run with the proposed change, and no new finding has appeared."""
    rounds = proposal.rounds
    if not rounds or not rounds[-1].is_complete or cases[0].selection.is_shortened:
        return False
    before = {case.experiment.drill.name: case for case in standard_cases(cases)}
    for finding in rounds[-1].findings:
        case = before.get(finding.case.experiment.drill.name)
        was_accepted = case is not None and any(
            earlier.kind is finding.kind and earlier.is_accepted for earlier in case.findings()
        )
        if case is None or was_accepted or not case.had_originally(finding.kind, finding.worst):
            return False
    return not any(_lost_recovery(standard_cases(cases), rounds[-1]))


def _causes_left(proposal: FixProposal) -> set[tuple[FindingKind, tuple[str, ...]]]:
    """Return the kind and the causes of each finding that still occurs with the proposed change.

    The report offers no remedy for a finding with such a kind and causes, even if the finding's own failure scenario
    passed with the change. Another scenario still shows the same cause, so that pass may have been luck.
    """
    left = unaccepted_findings(proposal.retested)
    return {(finding.kind, rules) for finding in left if (rules := finding.worst.found[finding.kind].rules)}


def _public(settings: Settings) -> dict[str, object]:
    """Return the settings without the internal ``REVIEW_KEY``, which ``--set`` does not accept."""
    return {key: value for key, value in settings.items() if key != REVIEW_KEY}


def _lost_recovery(before: Sequence[FailureCase], last: FixRound) -> Iterator[str]:
    for case in before:
        after = last.cases.get(case.experiment.drill.name)
        if after and (reason := case.lost_recovery(after.experiment)):
            yield reason


def _remaining(findings: Sequence[Confirmed], advice: ReportAdvice) -> Iterator[str]:
    """Yield a message, and any advice, for the first finding of each kind. The report's table lists the others."""
    for finding in {finding.kind: finding for finding in reversed(findings)}.values():
        yield f"It still fails ({finding.case.experiment.title}): {finding.worst.found[finding.kind].summary}"
        yield from filter(None, [advice.without_remedy(finding)])


def differences_of(known: Sequence[LabDifference], runs: Sequence[RunOutcome]) -> tuple[LabDifference, ...]:
    """Return how the labs differ from the user's files.

    The result has the ``known`` differences, followed by those that the runs found, such as a different version.
    """
    texts = {(difference.yours, difference.lab) for difference in known}
    found = (
        difference
        for run in runs
        for difference in run.differences
        if (difference.yours, difference.lab) not in texts
    )
    return (*known, *dict.fromkeys(found))


def met_differences_of(known: Sequence[LabDifference], runs: Sequence[RunOutcome]) -> tuple[str, ...]:
    """Return the names of the differences that may have made a run fail, and of the decisive ones that it revealed."""
    names = [name for run in runs for name in run.blamed_differences]
    names += [found.name for found in differences_of(known, runs)[len(known) :] if found.decisive]
    return tuple(dict.fromkeys(names))


def server_review_of(cases: Sequence[FailureCase], known: Sequence[ReviewItem]) -> tuple[ReviewItem, ...]:
    """Return what SQL checks found on the tested servers, without the rules that the ``known`` review reports.

    Each run repeats the checks, perhaps under another primary, so only the run with the most errors is quoted.
    """
    reported = {item.rule for item in known if item.severity != "note"}
    reviews = []
    for case in standard_cases(cases):
        for run in case.first.outcomes:
            if run.store and not (case.experiment.program or case.experiment.is_of_change):
                reviews.append(tuple(item for item in run.server_review if item.rule not in reported))
    return max(reviews, key=lambda items: sum(item.severity == "error" for item in items), default=())
