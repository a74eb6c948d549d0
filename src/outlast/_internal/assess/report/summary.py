"""The overall statements of an assessment's report: the result, its limitations, and what was simulated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Final

from outlast._internal.assess.report.duties import duty_counts
from outlast._internal.assess.report.exceptions import (
    accepted_failures,
    excused_failures,
    is_judged_in_full,
    listed_failures,
    remaining_risks,
)
from outlast._internal.assess.report.findings import by_cause, by_severity, fails, is_intended_wait
from outlast._internal.assess.report.footnotes import describe_recovery
from outlast._internal.assess.report.labels import (
    has_fix_passed_selection,
    is_simulated,
    selected_tests,
    tested_failures_passed,
)
from outlast._internal.assess.report.open_differences import describe_all_named, list_named, list_open
from outlast._internal.assess.report.rollout_result import (
    describe_rollout,
    is_about_rollout,
    selects_only_rollout,
)
from outlast._internal.assess.report.wording import count, elapsed, listed, seconds, sentence
from outlast._internal.assess.report.worst_figures import worst_figures
from outlast._internal.base.lab_differences import (
    OPERATOR_NAME,
    SIMULATED_OPERATOR,
    decisive_summary,
    how_to_accept,
)
from outlast._internal.results.history.assessment import AssessedFinding, Assessment, FindingKind
from outlast._internal.results.history.duties import TAKES_OVER
from outlast._internal.results.report.review import counted

DOES_NOT_START: Final = "The cluster does not start."
_WHAT_HAPPENED: Final = {
    FindingKind.LOST_WRITES: "lost committed writes",
    FindingKind.TWO_WRITERS: "let two primaries accept writes",
    FindingKind.PROGRAM_ERROR: "broke the program",
    FindingKind.NO_FAILOVER: "did not fail over",
    FindingKind.STEP_FAILED: "could not complete a step",
    FindingKind.NO_REJOIN: "left a node unable to rejoin",
    FindingKind.NO_RESTORE: "could not restore a backup",
    FindingKind.SITE_FAILS: "could not rely on its standby site",
    FindingKind.FEATURE_LOST: "did not restore everything that worked before",
    FindingKind.SLOW_RECOVERY: "recovered too slowly",
    FindingKind.NEEDLESS_FAILOVER: "demoted its primary unnecessarily",
}
_LEFT_OUT: Final = " left it out"
_ENDED_EARLY: Final = {
    "interrupted": "The assessment was interrupted; these are the results so far.",
    "budget": "The time budget ran out; these are the results so far. Raise --budget for the rest.",
    "running": "The assessment is still running; these are the results so far.",
    "exitfirst": "--exitfirst ended the assessment at its first finding.",
}


def answer(assessment: Assessment) -> str:
    """Return the assessment's result in a few sentences. A note on omitted failure scenarios may come first."""
    result = overall_result(assessment)
    change = describe_rollout(assessment)
    parts = (
        _omissions(assessment),
        "" if change in result else change,
        result,
        duty_counts(assessment.coverage),
    )
    return " ".join(filter(None, parts))


def _omissions(assessment: Assessment) -> str:
    if not assessment.not_selected:
        return ""
    if not assessment.only:
        return f"This leaves out {count(len(assessment.not_selected), 'test')} of the list."
    selected = selected_tests(assessment)
    total = len(selected) + len(assessment.not_selected)
    covered = sum(failure.name in selected for failure in assessment.tested)
    return f"This covers only {covered} of the {total} tests." if covered else ""


def overall_result(assessment: Assessment) -> str:
    """Return the verdict's reason, for all findings together."""
    if (stage := assessment.failed_stage) and assessment.verdict != "fail":
        return sentence(f"No test ran, because {stage.summary}")
    differs = decisive_summary(assessment.differences)
    subject = "The lab's copy of this configuration" if differs else "This configuration"
    if assessment.program:
        subject = "On a modified copy of this configuration, your program" if differs else "Your program"
    errors = counted(assessment.review, "error")
    is_fixed = assessment.recommendation is not None and assessment.recommendation.verified
    exceptions = count_exceptions(assessment)
    also = f" It also has {exceptions}." if exceptions else ""
    if failing := [finding for finding in by_severity(assessment.findings) if fails(finding)]:
        review = f" The review found {errors}." if errors else ""
        if assessment.program:
            if all(finding.caused_by_cluster for finding in failing):
                subject = f"{"The lab's copy of the" if differs else 'The'} cluster, not your program,"
            elif any(finding.caused_by_cluster for finding in failing):
                subject += " and the cluster"
            listed = listed_failures(assessment)
            failed = sum(bool(failure.fails_with) for failure in listed)
            return f"{subject} failed {failed} of {count(len(listed), 'test')}.{also}{review}"
        if all(is_about_rollout(finding, assessment) for finding in failing):
            return f"During the change, the cluster {_all_that_happened(failing, assessment)}.{also}{review}"
        causes = by_cause(failing)
        fixed = sum(finding.remedy is not None and finding.remedy.verified for finding in causes)
        fixes = _fixes(1, 1) if is_fixed and assessment.tested_with_fix else _fixes(fixed, len(causes))
        if has_fix_passed_selection(assessment):
            fixes = "a fix passed the selected tests, and the other tests have yet to verify it"
        return f"{subject} {_all_that_happened(failing, assessment)}; {fixes}{_patch_caveat(assessment)}.{also}{review}"
    rollout = assessment.rollout
    if rollout and rollout.obstacle:
        return describe_rollout(assessment)
    if errors and assessment.program:
        return f"The review found {errors} in the cluster's configuration, not in your program.{also}"
    if errors:
        also = f" The configuration also has {exceptions}." if exceptions else ""
        return f"The review found {errors}; {_fixes(is_fixed, 1)}{_patch_caveat(assessment)}.{also}"
    if assessment.failed_start:
        what, *rest = assessment.failed_start.splitlines()
        quoted = [line.strip() for line in rest[:1] if line.startswith(" ")]
        return sentence(" ".join([DOES_NOT_START, what, *quoted]))
    if rollout and rollout.not_rehearsed:
        return f"There is no verdict: {describe_rollout(assessment)}"
    if selects_only_rollout(assessment) and tested_failures_passed(assessment):
        return describe_rollout(assessment) + (f" The report also has {exceptions}." if exceptions else "")
    if not assessment.tested:
        return "There is no verdict, because no test ran on a real cluster."
    if list_open(assessment):
        named = describe_all_named(list_named(assessment))
        return " ".join([blocked_result(assessment), *named, advise_accepting(assessment)])
    if SIMULATED_OPERATOR in assessment.assumed and not assessment.differences_accepted:
        return (
            "There is no verdict: this cluster has no automatic failover, so its downtime depends on your operator. "
            f"Add --accept {OPERATOR_NAME} to get a verdict with the simulated one."
        )
    if not tested_failures_passed(assessment):
        if assessment.reasons:
            return f"There is no verdict: {', and '.join(assessment.reasons)}.{also}"
        tested = count(len(listed_failures(assessment)), "test")
        what = "your program" if assessment.program else "this configuration"
        return f"There is no verdict: the results of {tested} are not enough to assess {what}.{also}"
    return f"{subject} {'; '.join([*_survival(assessment), *_remarks(assessment)])}."


def blocked_result(assessment: Assessment) -> str:
    """Return the figures of an assessment that open differences keep from a verdict, and that reason."""
    reason = f"There is no verdict: {decisive_summary(list_open(assessment))}."
    return " ".join(filter(None, [_worst_figures(assessment), reason]))


def advise_accepting(assessment: Assessment) -> str:
    option = how_to_accept(list_open(assessment))
    return f"Review the differences, and add {option} to get a verdict on the lab as it is."


def _worst_figures(assessment: Assessment) -> str:
    """Return a sentence with the longest downtime and the largest loss that were measured, or ""."""
    figures = worst_figures(assessment)
    if figures is None or figures[1].row.failure.outage_s is None:
        return ""
    loss, downtime = figures
    if not listed_failures(assessment)[1:]:
        return f"{downtime.row.title.partition('; ')[0]}: downtime {downtime.cell.text}, data loss {loss.cell.text}."
    counts = " that counts" if downtime.left_out else ""
    return (
        f"The worst downtime{counts} was {downtime.cell.text}, and the worst data loss was {loss.cell.text}."
    )


def _patch_caveat(assessment: Assessment) -> str:
    """Return a remark for the verdict if a fix was tested without its patch, or else ""."""
    remedies = [assessment.recommendation, *(finding.remedy for finding in assessment.findings)]
    unpatched = [remedy for remedy in remedies if remedy and remedy.settings_only]
    if any(remedy.verified for remedy in unpatched):
        return " (settings verified, patch not)"
    return " (settings tested, patch not)" if unpatched else ""


def count_exceptions(assessment: Assessment) -> str:
    numbers = {
        "remaining risk": len(remaining_risks(assessment)),
        "accepted failure": len(accepted_failures(assessment)),
        "uncounted failure": len(excused_failures(assessment)),
    }
    return listed([count(number, noun) for noun, number in numbers.items() if number])


def _survival(assessment: Assessment) -> Iterator[str]:
    """Yield the clauses of a passing verdict: how many failures the cluster survived, and the longest downtime."""
    tested = listed_failures(assessment)
    excepted = [*remaining_risks(assessment), *accepted_failures(assessment), *excused_failures(assessment)]
    survived = [failure for failure in tested if failure not in excepted]
    total = count(len(tested), "test")
    if excepted:
        text = f"passed {len(survived)} of {total}"
    elif len(tested) == 1:
        text = f"passed {total}"
    elif len(tested) == 2:
        text = "passed both tests"
    else:
        text = f"passed all {total}"
    qualifiers = [count_exceptions(assessment)]
    allowed = [
        finding
        for finding in assessment.findings
        if finding.accepted
        and not (finding.accepted_by_name or finding.excuse)
        and not is_simulated(finding, assessment)
    ]
    if any(finding.kind is FindingKind.LOST_WRITES for finding in allowed):
        qualifiers.append("data loss that your RPO accepts")
    qualifier = listed([words for words in qualifiers if words])
    yield f"{text}, with {qualifier}" if qualifier else text
    # An intended wait that is accepted without --accept occurs only in assessments from older releases.
    if any(map(is_intended_wait, allowed)):
        yield "as your settings demand, writes stop while the primary cannot reach a standby"
    if counted_s := [failure.outage_s or 0.0 for failure in survived if is_judged_in_full(failure)]:
        is_longest = all((failure.outage_s or 0.0) <= max(counted_s) for failure in survived)
        what = "downtime" if is_longest else "downtime that counts"
        yield f"{'otherwise, ' if excepted else ''}the longest {what} was {seconds(max(counted_s))}"
    elif recoveries_s := [failure.recovery_s for failure in survived if failure.recovery_s is not None]:
        yield f"the longest downtime after a fault had ended was {describe_recovery(max(recoveries_s))}"


def _remarks(assessment: Assessment) -> Iterator[str]:
    """Yield clauses about results that do not affect the verdict: review warnings and simulation findings."""
    if warnings := counted(assessment.review, "warning"):
        yield f"the review found {warnings}"
    simulated = [finding for finding in assessment.findings if is_simulated(finding, assessment)]
    if confirmed := [finding for finding in by_severity(simulated) if finding.status == "confirmed"]:
        yield f"in a drill that the simulation proposed, it {_all_that_happened(confirmed, assessment)}"
    if suspected := len(simulated) - len(confirmed):
        yield f"{count(suspected, 'suspected finding')} {'is' if suspected == 1 else 'are'} unconfirmed"


def _all_that_happened(findings: Iterable[AssessedFinding], assessment: Assessment) -> str:
    return listed(list(dict.fromkeys(_what_happened(finding, assessment) for finding in findings)))


def _what_happened(finding: AssessedFinding, assessment: Assessment) -> str:
    if is_intended_wait(finding):
        return "stopped writes until a repair, as its settings demand"
    if finding.kind is FindingKind.SLOW_RECOVERY and not finding.outage_ended:
        return "did not recover within the limit"
    if finding.kind is FindingKind.FEATURE_LOST:
        unusable = [cell.name for cell in assessment.coverage if cell.never_worked and cell.state == "failed"]
        if unusable:
            return f"never let clients use {listed(unusable)}"
    failed = [cell for cell in assessment.coverage if (cell.task, cell.state) == (TAKES_OVER, "failed")]
    unpromoted = [cell.host for cell in failed if cell.downtime_s is None]  # the others took over too late
    if finding.kind is FindingKind.NO_FAILOVER and unpromoted:
        return f"did not fail over to {' or '.join(unpromoted)}"
    return _WHAT_HAPPENED[finding.kind]


def _fixes(fixed: int, total: int) -> str:
    if not fixed:
        return "no fix was verified"
    if fixed < total:
        return f"a fix was verified for {fixed} of the {total} findings"
    return "a fix was verified" if total == 1 else "a fix was verified for each finding"


def early_end(assessment: Assessment) -> str:
    """Return why the results are incomplete, or "". Lines after the first are steps to repair the cluster."""
    if assessment.failed_stage and assessment.verdict != "fail":
        return ""  # the headline has the reason
    reasons = [_ENDED_EARLY.get(assessment.ended, "")]
    if assessment.stopped:
        lead = (
            "The assessment had to stop"
            if assessment.ended == "stopped"
            else "The cluster needs your attention"
        )
        reasons.append(f"{lead}: {assessment.stopped}")
    elif assessment.in_place and assessment.ended not in ("complete", "running"):
        reasons.append("Check the cluster with outlast status, and add --resume to go on.")
    elif assessment.ended == "interrupted" and assessment.failure_verdicts and not assessment.place:
        reasons.append("Add --resume to go on.")
    return " ".join(filter(None, reasons))


def unverified_advice(assessment: Assessment) -> str:
    """Return advice on how to verify a recommended change that the assessment did not verify."""
    if assessment.in_place:
        return (
            "Follow the steps that outlast report prints, and assess again. The report then shows each test before "
            "and after."
        )
    if has_fix_passed_selection(assessment):
        return "Run the same command without --only or --last-failed, to verify it with all tests."
    return "Apply it to a copy of your files, and assess that before you roll it out."


def untested_by_reason(assessment: Assessment) -> dict[str, list[str]]:
    """Return the untested items, grouped by the reason why they were not tested."""
    groups: dict[str, list[str]] = {}
    for item in assessment.not_tested:
        groups.setdefault(item.reason, []).append(item.what)
    return groups


def is_left_out(reason: str) -> bool:
    """Return whether the reason why something was not tested is the user's own selection."""
    return reason.endswith(_LEFT_OUT)


def describe_left_out(items: Sequence[str], reason: str) -> str:
    return f"{count(len(items), 'test')} that {reason.removesuffix(_LEFT_OUT)} left out"


def simulation_note(assessment: Assessment) -> str:
    """Return a note that says how many scenarios were simulated, and that they do not affect the verdict."""
    effort = assessment.simulated
    if effort is None or not effort.scenarios:
        return "Nothing was simulated."
    what = " with the recommended change" if assessment.simulated_with_fix else ""
    return (
        f"Simulated {count(effort.scenarios, 'scenario')}{what} in {elapsed(effort.seconds)}. The simulation does not "
        "affect the verdict; it only proposes drills to run on a real cluster."
    )


def started_at(assessment: Assessment) -> datetime | None:
    """Return when the assessment began, in UTC, or None if that was not recorded."""
    try:
        return datetime.fromisoformat(assessment.started)
    except ValueError:
        return None
