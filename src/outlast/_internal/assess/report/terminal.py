"""Prints an assessment's report on a terminal, or renders the same report as Markdown."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate
from pathlib import Path
from typing import Final

from rich.console import Console

from outlast._internal.assess.report.before_after import add_before_after
from outlast._internal.assess.report.changes import (
    describe_steps_proof,
    diff_lines,
    same_edits,
    steps_after_patch,
    steps_before_patch,
)
from outlast._internal.assess.report.closing import print_closing_summary
from outlast._internal.assess.report.columns import add_columns
from outlast._internal.assess.report.comparison import add_comparison
from outlast._internal.assess.report.duties import duty_names, facts_heading, recovery_facts
from outlast._internal.assess.report.duty_table import add_duty_table, duty_items
from outlast._internal.assess.report.exceptions import (
    ACCEPT_WAITS,
    acceptance_notes,
    intended_waits,
    is_downtime_excused,
    notes_besides_waits,
)
from outlast._internal.assess.report.findings import FindingEntry, finding_entries, rerun_result
from outlast._internal.assess.report.footnotes import Footnotes
from outlast._internal.assess.report.headline import add_early_end, add_headline
from outlast._internal.assess.report.inconclusive import INCONCLUSIVE_RUNS, describe_inconclusive_runs
from outlast._internal.assess.report.labels import NOT_COUNTED, change_heading, tested_failures_passed
from outlast._internal.assess.report.lead import describe_proof
from outlast._internal.assess.report.losses import describe_losses
from outlast._internal.assess.report.open_differences import list_named
from outlast._internal.assess.report.recovery import (
    recovery_rows,
    rpo_objective,
    rto_objective,
)
from outlast._internal.assess.report.recovery_runbook import (
    list_recoveries,
    recovery_caution,
    recovery_title,
    time_command,
)
from outlast._internal.assess.report.rehearsal import add_rehearsal
from outlast._internal.assess.report.rollout import add_rollout, add_steps
from outlast._internal.assess.report.setbacks import setback_lines
from outlast._internal.assess.report.summary import (
    DOES_NOT_START,
    describe_left_out,
    early_end,
    is_left_out,
    simulation_note,
    untested_by_reason,
    unverified_advice,
)
from outlast._internal.assess.report.summary_table import add_summary_table, cell_span, marked
from outlast._internal.assess.report.suspects import list_evidence
from outlast._internal.assess.report.terms import define_terms
from outlast._internal.assess.report.with_fix import (
    apply_command,
    cell_with_fix,
    change_text,
    only_with_fix,
    other_problem,
)
from outlast._internal.assess.report.wording import listed, sentence
from outlast._internal.base.lab_differences import described
from outlast._internal.deployment.templates import FOR_RENDERED_FILES
from outlast._internal.results.history.assessment import Assessment, ConfigChange, TriedRemedy
from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.history.programs import OUTPUT_FILE
from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.lab_differences import add_differences
from outlast._internal.results.report.lines import VERDICT_STYLES, WIDTH_MAX, Lines, Span, wrap
from outlast._internal.results.report.markdown import MarkdownLines
from outlast._internal.results.report.review import add_review

_LABEL_WIDTH: Final = 11
_LIST_CHARS_MAX: Final = 130
_REASON_CHARS_MAX: Final = 45
_BULLET: Final = ("   - ", "dim")
_DIFF_STYLES: Final = {"file": "bold", "hunk": "cyan", "added": "green", "removed": "red", "context": ""}


def print_assessment(console: Console, assessment: Assessment, *, verbose: bool = False) -> None:
    """Print an assessment. ``verbose`` adds timelines, the diff of each fix, and the commands for reruns."""
    out = Lines(console, 3, _LABEL_WIDTH)
    _full_report(out, assessment, verbose)
    out.prose(define_terms(out.plain_text), "dim")
    if Path(assessment.page).is_file():
        out.line(("Page: ", "dim"), (assessment.page, ""))
    if verbose and assessment.replay:
        out.line(("Repeat: ", "dim"), (assessment.replay, ""))
    if assessment.store:
        label, command = ("Stored: ", "") if verbose else ("Details: ", "outlast report -v ")
        out.line((label, "dim"), (command + shlex.quote(assessment.store), ""))
    out.print()


def markdown(assessment: Assessment) -> str:
    """Return the report for the summary of a CI job."""
    out = MarkdownLines()
    _full_report(out, assessment, verbose=False)
    out.prose(define_terms(out.text()))
    if assessment.page:
        out.prose(f"The timeline and the logs of each run are in {assessment.page}.")
    return out.text()


def print_assessment_summary(console: Console, assessment: Assessment, reference: str) -> None:
    """Print the main results, the patch and then the closing summary. The full report has the details.

    Args:
        reference: The argument with which ``outlast report`` finds the assessment.
    """
    out = Lines(console, 3, _LABEL_WIDTH)
    out.width = min(out.width, WIDTH_MAX)
    if assessment.failed_start and assessment.verdict != "fail":
        _failed_start(out, assessment)
        out.print()
        return
    if assessment.rollout:
        add_rollout(out, assessment.rollout, verbose=False)
    if not assessment.only:  # the matrix of a few steps is nearly empty
        add_duty_table(out, assessment.coverage)
    add_summary_table(out, assessment)
    _second_loss(out, assessment)
    if any(cell.facts for cell in assessment.coverage):
        _recovery_facts(
            out,
            "WAL and backups",
            [(text, True) for text, is_risk in recovery_facts(assessment.coverage) if is_risk],
        )
    add_comparison(out, assessment)
    add_before_after(out, assessment)
    if assessment.failed_stage:
        add_rehearsal(out, assessment)
    elif not tested_failures_passed(assessment) and assessment.verdict != "fail":
        _doubts(out, assessment)
    else:
        _inconclusive_runs(out, assessment)
    if assessment.program:
        _code_advice(out, assessment)
    if remedy := assessment.recommendation:
        _patch(out, assessment, remedy)
    notes = list(notes_besides_waits(assessment))
    if notes or intended_waits(assessment):
        out.line()
    _accept_waits(out, assessment)
    for note in notes:
        out.prose(note)
    if "\n" in early_end(assessment):
        out.line()
        add_early_end(out, assessment)
    out.print()
    print_closing_summary(console, assessment, reference)


def _failed_start(out: Lines, assessment: Assessment) -> None:
    """Add what failed, its error, whose fault that is, and the next command."""
    out.line()
    what, *rest = assessment.failed_start.splitlines()
    out.prose(f"{DOES_NOT_START} {what}", "bold", ("UNKNOWN  ", VERDICT_STYLES[assessment.verdict]))
    for line in rest:  # unwrapped, so that a path or an error can be copied
        out.line(("  ", ""), (line, ""))
    out.line(("  once that is corrected or added to your files, run: ", "dim"), (assessment.replay, ""))


def _doubts(out: Lines, assessment: Assessment) -> None:
    """Add whatever may explain why there is no verdict."""
    if differences := described(assessment.differences):
        out.heading("Differences from your files that can change the result")
    for text in differences:
        out.prose(text, lead=("   - ", "yellow"))
    steps = {failure.name for failure in assessment.tested}
    _unproved_duties(out, [cell for cell in assessment.coverage if not assessment.only or cell.step in steps])
    _limits(out, replace(assessment, not_tested=()) if list_named(assessment) else assessment, verbose=False)


def _code_advice(out: Lines, assessment: Assessment) -> None:
    """Add the advice that has code to paste. For a program, it takes the place of a patch."""
    for entry in finding_entries(assessment):
        if entry.fails and any(is_code for is_code, _text in advice_parts(entry.advice)):
            out.heading(f"{entry.number}. {entry.title}: {entry.finding.failure}")
            out.add_advice("Advice", entry.advice)


def _accept_waits(out: Lines, assessment: Assessment) -> None:
    """Add the option that accepts the outages which are by design, so that it can be pasted into a shell."""
    if names := intended_waits(assessment):
        out.prose(ACCEPT_WAITS)
        rows = wrap(" ".join(names), out.width - len("   --accept  \\"))
        for row in " \\\n".join(f"   --accept {row.replace(' ', ',')}" for row in rows).splitlines():
            out.line((row, ""))


def _patch(out: Lines, assessment: Assessment, remedy: TriedRemedy) -> None:
    """Add the recommended change with its cost and its diffs. The steps for running hosts can fill many screens."""
    out.heading(f"{change_heading(remedy)} ({describe_proof(remedy, assessment)})")
    out.field("Settings", change_text(remedy, assessment.manager_of_files))
    out.field("Result", rerun_result(remedy))
    out.field("Steps", describe_steps_proof(remedy))
    out.field_list("Worse", setback_lines(assessment), "yellow")
    out.field("Cost", sentence(remedy.cost))
    if not remedy.verified:
        out.field("Next", unverified_advice(assessment))
    out.command("Patch", assessment.patch_file)
    for step, _ in steps_after_patch(remedy.changes):
        if step.startswith(FOR_RENDERED_FILES):
            out.field("Note", step)
    _diffs(out, remedy.changes, verbose=False)


def _full_report(out: Lines, assessment: Assessment, verbose: bool) -> None:
    add_headline(out, assessment)
    _recovery_table(out, assessment, verbose)
    add_differences(out, assessment.differences)
    add_rehearsal(out, assessment)
    if assessment.rollout:
        add_rollout(out, assessment.rollout, verbose=verbose)
    _duties(out, assessment, verbose)
    _recoveries(out, assessment, verbose)
    add_comparison(out, assessment, verbose=True)
    add_before_after(out, assessment)
    _recommendation(out, assessment, verbose)
    add_review(out, assessment.review)
    for entry in finding_entries(assessment):
        _finding(out, entry, assessment, verbose)
    _limits(out, assessment, verbose)
    out.line()
    for note in acceptance_notes(assessment):
        out.prose(note)
    if assessment.simulated and assessment.simulated.scenarios:
        out.prose(simulation_note(assessment))


def _second_loss(out: Lines, assessment: Assessment) -> None:
    """Add the commands that end a remaining risk. Beside a failure, the closing summary has no room for the rest."""
    is_failed = assessment.verdict == "fail"
    if is_failed and (losses := describe_losses(assessment.coverage, assessment.tested)):
        out.line()
        out.prose(losses)
    for duty in list_recoveries(assessment.coverage):
        if duty.losses:
            add_steps(out, recovery_title(duty), duty.runbook, verbose=True)
            out.prose(recovery_caution(duty) if is_failed else "", lead=("Caution ", "yellow"))


def _recoveries(out: Lines, assessment: Assessment, verbose: bool) -> None:
    for duty in list_recoveries(assessment.coverage):
        add_steps(out, recovery_title(duty), duty.runbook, verbose)
        out.prose(recovery_caution(duty), lead=("Caution ", "yellow"))
        if verbose:
            out.command("First", time_command(duty))
    out.command("Runbook", assessment.recovery_runbook_file)


def _duties(out: Lines, assessment: Assessment, verbose: bool) -> None:
    add_duty_table(out, assessment.coverage)
    out.prose(describe_losses(assessment.coverage, assessment.tested))
    _unproved_duties(out, assessment.coverage)
    _recovery_facts(out, facts_heading(assessment.coverage), recovery_facts(assessment.coverage))
    proved = [cell for cell in assessment.coverage if cell.state == "proved" and cell.reason]
    if verbose and proved:
        out.heading("Evidence for the checks that passed")
        for cell in proved:
            out.prose(f"{duty_names([cell])}: {sentence(cell.reason)}", lead=_BULLET)


def _recovery_facts(out: Lines, heading: str, facts: Sequence[tuple[str, bool]]) -> None:
    if facts:
        out.heading(heading)
    for text, is_risk in facts:
        out.prose(text, lead=("risk  ", "yellow") if is_risk else ("fact  ", "dim"))


def _unproved_duties(out: Lines, coverage: Sequence[HostDuty]) -> None:
    if items := duty_items(coverage):
        out.heading("Checks that did not pass")
    for lead, text in items:
        out.prose(text, lead=lead)


def _recovery_table(out: Lines, assessment: Assessment, verbose: bool) -> None:
    objectives = assessment.objectives
    rows = recovery_rows(assessment, windows=verbose or objectives.rpo_s is not None)
    if not rows and not assessment.tested_with_fix:
        return
    table: list[list[Span]] = [
        [("Test", "bold"), ("Data loss (RPO)", "bold"), ("Downtime (RTO)", "bold")],
        [(text, "dim") for text in ("Your objective", rpo_objective(objectives), rto_objective(objectives))],
    ]
    notes = Footnotes()
    for row in rows:
        problem = "split brain" if row.two_writers else other_problem(row.failure)
        title = f"{row.title} ({problem})" if problem else row.title
        title += f" ({NOT_COUNTED})" if row.is_excused else ""
        if problem and row.failed and False not in (row.rpo.met, row.rto.met):  # no figure shows the failure
            title += " [FAIL]"
        table.append(
            [
                (marked(title, [row.failure], notes), ""),
                cell_span(row.rpo, notes, is_accepted=row.failure.accepted),
                cell_span(row.rto, notes, is_accepted=is_downtime_excused(row.failure)),
            ]
        )
    if assessment.tested_with_fix:
        added = only_with_fix(assessment)
        table += [[(failure.title, ""), ("not run", ""), ("", "")] for failure in added]
        failures = [*(row.failure for row in rows), *added]
        after = [cell_span(cell_with_fix(assessment, failure.name), notes) for failure in failures]
        table = [
            [*cells, cell]
            for cells, cell in zip(table, [("With the fix", "bold"), ("", ""), *after], strict=True)
        ]
    out.line()
    add_columns(out, table)
    notes.add_to(out)


def _finding(out: Lines, entry: FindingEntry, assessment: Assessment, verbose: bool) -> None:
    finding = entry.finding
    is_programs = bool(assessment.program)
    style = "bold red" if entry.fails else "bold yellow"
    out.line()
    out.prose(
        f"{entry.title}: {', '.join((entry.status, *entry.marks))}", style, (f"{entry.number}. ", style)
    )
    out.prose(sentence(entry.summary), lead=("   ", ""))
    others = finding.other_failures
    is_full = verbose or is_programs
    out.field("Test", finding.failure + (f" (and {len(others)} more)" if others and not is_full else ""))
    out.field("Also in", "; ".join(others) if is_full else "")
    out.field("Uncounted", sentence(finding.excuse))
    if entry.fails or is_full:
        out.field("Cause", sentence(finding.cause))
        for label, texts in list_evidence(finding).items():
            out.field_list(label, texts)
    if verbose:
        _timeline(out, entry)
    if is_programs:
        out.add_advice("Advice", entry.advice)
        if not isinstance(out, MarkdownLines):  # a CI job's files are gone, but its page has the output
            out.command("Output", finding.store and f"{finding.store}/{OUTPUT_FILE}")
    elif finding.remedy is None:
        if entry.fails or finding.remaining_risk or verbose:
            out.field("Advice", sentence(finding.no_remedy))
    else:
        _settings(out, "Fix", finding.remedy, entry.proof, assessment.manager_of_files)
        _fix(out, entry, finding.remedy, verbose)
    out.command("Reproduce", finding.replay)
    if verbose:
        out.command("Stored run", finding.store)


def _timeline(out: Lines, entry: FindingEntry) -> None:
    label = "Timeline" if entry.finding.status == "confirmed" else "Simulated"
    for event in sorted(entry.finding.timeline, key=lambda event: event.at_s):
        text = event.text if event.node in event.text else f"{event.node}: {event.text}"
        out.prose(text, lead=(f"{out.label(label)[0]}{event.at_s:5.1f} s  ", "dim"))
        label = ""


def _fix(out: Lines, entry: FindingEntry, remedy: TriedRemedy, verbose: bool) -> None:
    if entry.same_fix_as is None and not entry.is_recommendation:
        out.field("Cost", sentence(remedy.cost))
        if verbose or (remedy.verified and not entry.is_recommended):
            _steps(out, steps_before_patch(remedy.changes))
            _changes(out, remedy.changes, verbose)
    if verbose:
        out.command("Rerun", remedy.replay)


def _settings(out: Lines, label: str, remedy: TriedRemedy, proof: str, manager: str) -> None:
    text = f"{change_text(remedy, manager)} ({proof}). {rerun_result(remedy)}"
    out.field(label, text, "green" if remedy.verified else "yellow")


def _recommendation(out: Lines, assessment: Assessment, verbose: bool) -> None:
    if (remedy := assessment.recommendation) is None:
        return
    out.heading(change_heading(remedy))
    _settings(out, "Settings", remedy, describe_proof(remedy, assessment), assessment.manager_of_files)
    out.field("Steps", describe_steps_proof(remedy))
    out.field_list("Worse", setback_lines(assessment), "yellow")
    if not remedy.verified:
        out.field("Next", unverified_advice(assessment))
    out.field("Cost", sentence(remedy.cost))
    _steps(out, steps_before_patch(remedy.changes))
    out.command("Patch", apply_command(assessment))
    if verbose:
        out.command("Rerun", remedy.replay)
    _changes(out, remedy.changes, verbose)


def _changes(out: Lines, changes: Sequence[ConfigChange], verbose: bool) -> None:
    _diffs(out, changes, verbose)
    _steps(out, steps_after_patch(changes))


def _diffs(out: Lines, changes: Sequence[ConfigChange], verbose: bool) -> None:
    groups = same_edits(changes)
    for group in groups:
        for change in group if verbose else group[:1]:
            for kind, line in diff_lines(change.diff):
                out.line((line, _DIFF_STYLES[kind]))
    for first, *others in () if verbose else groups:
        if others:
            files = listed([change.file for change in others])
            out.prose(
                f"The same change applies to {files}; only that of {first.file} is shown.", lead=_BULLET
            )


def _steps(out: Lines, steps: Sequence[tuple[str, str]]) -> None:
    for text, command in steps:
        out.prose(text, lead=_BULLET)
        # do not indent a multi-line command, because that would change its here-documents
        if "\n" in command:
            for line in command.split("\n"):
                out.line((line, ""))
        elif command:
            out.line(("     ", "") if text else _BULLET, (command, ""))


def _several(items: Sequence[str], verbose: bool) -> str:
    """Join items with semicolons. Unless ``verbose`` is set, show about two lines of items and count the rest."""
    lengths = accumulate(len(item) + 2 for item in items)
    shown = len(items) if verbose else max(1, sum(length <= _LIST_CHARS_MAX for length in lengths))
    more = [f"and {len(items) - shown} more"] if len(items) > shown else []
    return "; ".join([*items[:shown], *more])


def _inconclusive_runs(out: Lines, assessment: Assessment) -> None:
    if inconclusive := describe_inconclusive_runs(assessment):
        out.heading(INCONCLUSIVE_RUNS)
    for text in inconclusive:
        out.prose(text, lead=("   - ", "yellow"))


def _limits(out: Lines, assessment: Assessment, verbose: bool) -> None:
    _inconclusive_runs(out, assessment)
    if assessment.warnings:
        out.heading("Warnings")
    for warning in assessment.warnings:
        first, *quoted = warning.split("\n")
        out.prose(first, lead=("   - ", "yellow"))
        for line in quoted:
            out.line((f"     {line}", "dim"))
    if assessment.not_tested:
        out.heading("Not tested")
    # If the verdict is not "fail", show all reasons, because they explain the verdict. If it is "fail", omit
    # long reasons, which would distract from the fix.
    is_brief = assessment.verdict == "fail" and not verbose
    unexplained: list[str] = []
    for reason, items in untested_by_reason(assessment).items():
        if is_left_out(reason) and len(items) > 1 and not verbose:
            out.prose(describe_left_out(items, reason), lead=_BULLET)
        elif is_brief and len(reason) > _REASON_CHARS_MAX:
            unexplained += items
        else:
            out.prose(_several(items, verbose) + (f" ({reason})" if reason else ""), lead=_BULLET)
    out.prose(_several(unexplained, verbose), lead=_BULLET)
