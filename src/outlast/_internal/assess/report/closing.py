"""The summary with which the output of ``outlast assess`` ends."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Final

from rich.console import Console

from outlast._internal.assess.reading.providers import PROVIDERS
from outlast._internal.assess.report.changes import steps_before_patch, steps_of
from outlast._internal.assess.report.closing_layout import (
    ESSENTIAL,
    OPTIONAL,
    USEFUL,
    SummaryItem,
    print_fitted,
)
from outlast._internal.assess.report.exceptions import remaining_risks
from outlast._internal.assess.report.findings import by_cause, fails
from outlast._internal.assess.report.labels import verdict_label
from outlast._internal.assess.report.lead import (
    count_results,
    describe_finding,
    describe_fix,
    headline,
    list_causes,
    without_sentences_of,
    worst_finding,
)
from outlast._internal.assess.report.losses import describe_losses
from outlast._internal.assess.report.open_differences import could_hide, describe_change, list_named
from outlast._internal.assess.report.program_code import summarize_code
from outlast._internal.assess.report.rehearsal import summarize_failure
from outlast._internal.assess.report.rollout_result import (
    describe_excused,
    describe_rollout,
    find_failed_step,
    is_about_rollout,
)
from outlast._internal.assess.report.rollout_words import describe_step, describe_windows
from outlast._internal.assess.report.setbacks import summarize_setbacks
from outlast._internal.assess.report.sites import describe_sites
from outlast._internal.assess.report.summary import advise_accepting, early_end
from outlast._internal.assess.report.with_fix import apply_command, change_text
from outlast._internal.assess.report.wording import count, sentence
from outlast._internal.base.lab_differences import decisive_summary
from outlast._internal.results.history.assessment import AssessedFinding, Assessment, FindingKind
from outlast._internal.results.history.coverage import SECOND_LOSS, groups_of
from outlast._internal.results.history.rehearsal import CAUSED_WRITES
from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.lines import VERDICT_STYLES
from outlast._internal.results.report.review import first_place, merged

_OTHER_FINDINGS_MAX: Final = 3
_ADVICE_ROWS: Final = 6
"""Advice gets the most room, because its last sentences have the action and its risk."""


def print_closing_summary(console: Console, assessment: Assessment, reference: str) -> None:
    """Print the verdict, the worst findings with their causes and lines, the fix, and the next command.

    Args:
        reference: The argument with which ``outlast report`` finds the assessment.
    """
    label = f"{verdict_label(assessment)}  ", VERDICT_STYLES[assessment.verdict]
    items = [
        *(summarize_failure(assessment.failed_stage) if assessment.failed_stage else ()),
        *_list_failed_step(assessment),
        *_list_findings(assessment),
        *_list_rollout(assessment),
        SummaryItem("Site", describe_sites(assessment), USEFUL, rows_max=7),
        *_list_differences(assessment),
        *_list_caveats(assessment),
        *_list_fix(assessment),
        *_list_pointers(assessment, reference),
    ]
    print_fitted(console, label, f"{headline(assessment)} {count_results(assessment)}", items)


def _list_failed_step(assessment: Assessment) -> Iterator[SummaryItem]:
    if failed := find_failed_step(assessment.rollout):
        number, step = failed
        yield SummaryItem(f"Step {number}", describe_step(step))


def _list_rollout(assessment: Assessment) -> Iterator[SummaryItem]:
    """Yield how a change fared, unless the headline has that, and what to know before following its runbook."""
    rollout = assessment.rollout
    if rollout is None:
        return
    worst = worst_finding(assessment)
    is_explained = bool(rollout.failure and worst and is_about_rollout(worst, assessment))
    if not is_explained and describe_rollout(assessment) not in headline(assessment):
        yield SummaryItem("Change", describe_rollout(assessment), rows_max=3)
    if rollout.has_runbook:
        for text in describe_windows(rollout.steps):
            yield SummaryItem("Window", text, USEFUL, rows_max=3, style="yellow")
        yield SummaryItem("Back", sentence(rollout.no_way_back), USEFUL, style="yellow")
    for text in describe_excused(assessment):
        yield SummaryItem("Caution", text, USEFUL, rows_max=6, style="yellow")
    for note in rollout.notes:
        yield SummaryItem("Note", sentence(note), OPTIONAL)
    yield SummaryItem("Runbook", rollout.runbook_file, USEFUL if worst else ESSENTIAL, kind="path")


def _list_findings(assessment: Assessment) -> Iterator[SummaryItem]:
    failing = [finding for finding in by_cause(assessment.findings) if fails(finding)]
    if failing:
        yield from _explain(failing[0])
    if others := failing[1:]:
        yield SummaryItem(
            "Also", f"{count(len(others), 'more finding')}, which the report explains.", rows_max=1
        )
    for finding in others[:_OTHER_FINDINGS_MAX]:
        cause = without_sentences_of(finding.cause, failing[0].cause)
        yield SummaryItem("", f"- {describe_finding(finding, assessment)} {cause}", OPTIONAL, rows_max=3)
        if finding.suspects:
            yield SummaryItem("", finding.suspects[0].place, OPTIONAL, kind="path")
    yield from _list_review_errors(assessment, failing[0].cause if failing else "")


def _list_review_errors(assessment: Assessment, said: str) -> Iterator[SummaryItem]:
    """Yield the first errors in the user's files, other than one that the worst finding's cause has ``said``."""
    errors = merged([item for item in assessment.review if item.severity == "error"])
    for number, (item, places) in enumerate(list(errors.items())[:_OTHER_FINDINGS_MAX]):
        text = f"{first_place(places)}: {sentence(item.summary)}"
        if f"{places}: {item.summary}" not in said:
            yield SummaryItem("Error", text, OPTIONAL if number else USEFUL, rows_max=3)


def _explain(finding: AssessedFinding) -> Iterator[SummaryItem]:
    """Yield the cause of a finding, its best log line, and its best suspect."""
    parts = list_causes(finding)
    providers = [part for part in parts if part.startswith(PROVIDERS)]
    parts = [part for part in parts if part not in providers]
    line = finding.log_lines[0] if finding.log_lines else None
    parts = [part for part in parts if not (line and line.text.rstrip(".") in part)] or parts
    if finding.cause or finding.kind is not FindingKind.STEP_FAILED:  # the headline has the step's error
        yield SummaryItem("Cause", " ".join(parts), rows_max=3)
    yield SummaryItem("Where", " ".join(providers), USEFUL, rows_max=3)
    if line:
        yield SummaryItem("Log", f"{line.host} {line.program}: {line.text}", USEFUL)
    if finding.suspects:
        suspect = finding.suspects[0]
        yield SummaryItem(
            "Line" if suspect.is_proved else "Suspect", suspect.place, kind="path", style="bold"
        )
        yield SummaryItem("", suspect.text or dict(suspect.context).get(suspect.line, ""), USEFUL)
        yield SummaryItem("", without_sentences_of(suspect.reason, finding.cause), OPTIONAL)


def _list_differences(assessment: Assessment) -> Iterator[SummaryItem]:
    """Yield the differences that keep a measured result from a verdict, and how to accept them."""
    named = list_named(assessment)
    for difference in named:
        yield SummaryItem("Differs", difference.place, kind="path", style="bold")
        yield SummaryItem("", f"{describe_change(difference)}.")
        yield SummaryItem("", f"It could hide {could_hide(difference)}.")
    if named:
        yield SummaryItem("Verdict", advise_accepting(assessment), rows_max=5)
        yield from _offer_own_images(assessment)


def _offer_own_images(assessment: Assessment) -> Iterator[SummaryItem]:
    """Yield the command that tests a Compose project itself, if a warning says that it was only translated."""
    for warning in assessment.warnings:
        command = warning.rpartition("\n")[2].strip()
        if command.startswith("outlast assess --compose "):
            yield SummaryItem("Better", "This is only a translation. For a verdict on your own images, run:")
            yield SummaryItem("", command, kind="command")


def _list_caveats(assessment: Assessment) -> Iterator[SummaryItem]:
    """Yield what limits the verdict. Beside a failure, only an early end and a modified lab matter enough."""
    yield SummaryItem("Ended", early_end(assessment).partition("\n")[0], rows_max=3, style="yellow")
    if assessment.verdict == "fail":
        yield SummaryItem("Start", " ".join(assessment.failed_start.split()), USEFUL, rows_max=4)
    differences = decisive_summary(assessment.differences)
    if differences and not list_named(assessment):
        yield SummaryItem("Lab", sentence(differences), USEFUL, style="yellow")
    rank = USEFUL if assessment.verdict == "fail" else ESSENTIAL
    yield SummaryItem("Version", assessment.version_warning, rank, rows_max=3, style="yellow")
    if assessment.verdict == "fail" or assessment.failed_stage:
        return
    yield SummaryItem("Losses", describe_losses(assessment.coverage, assessment.tested), rows_max=3)
    for failure in remaining_risks(assessment):
        if SECOND_LOSS in groups_of(failure.name):  # its risk names the hosts, and what the way out costs
            yield SummaryItem("Risk", sentence(failure.remaining_risk), USEFUL, rows_max=5)
            continue
        yield SummaryItem(
            "Risk", f"{sentence(failure.title)} {sentence(failure.remaining_risk)}", USEFUL, rows_max=3
        )
    unjudged = [
        run
        for run in assessment.inconclusive_runs
        if assessment.failure_verdicts.get(run.failure) == "unknown"
    ]
    if assessment.program and unjudged:
        yield SummaryItem("Cause", f"{unjudged[-1].failure}: {unjudged[-1].reason}.", USEFUL, rows_max=4)
    for stage in assessment.rehearsal:
        if stage.text.startswith(CAUSED_WRITES):
            writes = stage.text.removeprefix(CAUSED_WRITES)
            text = f"The requests cause: {writes}. Check that this is their real work."
            yield SummaryItem("Tested", text, USEFUL, rows_max=3)
    for assumption in assessment.assumed:
        yield SummaryItem("Assumed", sentence(assumption), rows_max=3)
    yield SummaryItem("Unseen", sentence(assessment.unobserved), OPTIONAL)


def _list_fix(assessment: Assessment) -> Iterator[SummaryItem]:
    status = describe_fix(assessment)
    worst = worst_finding(assessment)
    if status is None:
        yield SummaryItem("Advice", sentence(worst.no_remedy) if worst else "", USEFUL, rows_max=3)
        return
    style = "green" if status.state == "verified" else "yellow"
    if remedy := assessment.recommendation:
        yield SummaryItem(
            "Fix", f"{status.title}: {change_text(remedy, assessment.manager_of_files)}.", style=style
        )
        yield SummaryItem("", "" if status.state == "verified" else status.detail, USEFUL)
        if steps_of(remedy.changes) and remedy.steps_rehearsed is not False:
            which = "rehearsed steps" if remedy.steps_rehearsed else "steps"
            yield SummaryItem("", f"A running cluster also needs the {which} in the report.", USEFUL)
        yield SummaryItem("Worse", summarize_setbacks(assessment), USEFUL, rows_max=2, style="yellow")
        return
    if worst and worst.remedy:
        change = change_text(worst.remedy, assessment.manager_of_files)
        yield SummaryItem("Fix", f"{status.title}: {change}. {status.detail}", rows_max=3, style=style)
        return
    advice = [text for is_code, text in advice_parts(worst.no_remedy if worst else "") if not is_code]
    if assessment.program:
        yield SummaryItem("Advice", " ".join(advice[:1]), rows_max=_ADVICE_ROWS)
        yield from summarize_code(assessment)
    else:
        yield SummaryItem(
            "Fix", f"{status.title}. {sentence(' '.join(advice))}", rows_max=_ADVICE_ROWS, style=style
        )


def _list_pointers(assessment: Assessment, reference: str) -> Iterator[SummaryItem]:
    yield SummaryItem("Recover", assessment.recovery_runbook_file, USEFUL, kind="path")
    yield SummaryItem("Page", assessment.page, kind="path")
    report = f"outlast report {shlex.quote(reference)}"
    remedy = assessment.recommendation
    if remedy and remedy.verified and not steps_before_patch(remedy.changes) and apply_command(assessment):
        yield SummaryItem("Details", report, USEFUL, kind="command")
        yield SummaryItem("Next", apply_command(assessment), kind="command")
        return
    worst = worst_finding(assessment)
    if worst and not remedy and worst.replay.startswith("outlast assess") and "\n" not in worst.replay:
        yield SummaryItem("Retest", worst.replay, OPTIONAL, kind="command")
    yield SummaryItem("Next" if assessment.verdict == "fail" else "Details", report, kind="command")
