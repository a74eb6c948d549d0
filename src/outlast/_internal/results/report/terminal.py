"""Prints runs on a terminal: the short verdict, the full report, and a suite's line for each test.

A stored run is printed by the same code as a new one. Colour never carries information that the text does not.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from typing import Final

from rich.console import Console

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.history.attempts import REPEATED_STEPS_CHECK
from outlast._internal.results.history.features import ALREADY_BROKEN, NOT_COUNTED, STILL_WORKS
from outlast._internal.results.report.lab_differences import add_differences
from outlast._internal.results.report.lines import VERDICT_STYLES, Lines, Span
from outlast._internal.results.report.run_details import (
    add_check,
    add_details,
    fault_line,
    limit_text,
    operator_lines,
)
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.scripts import notable_sentences
from outlast._internal.results.report.suggestions import Suggestion, suggestions_for
from outlast._internal.results.report.suite_report import SKIPPED, MemberReport, SkippedReport, SuiteReport
from outlast._internal.results.report.summary import RunSummary, summarize
from outlast._internal.results.report.versions import unobserved_line, versions_line

FAULTS_MAX: Final = 3
ACTIONS_MAX: Final = 2
_COUNTED: Final = {Verdict.FAIL: "failed", Verdict.INVALID: "invalid", Verdict.UNKNOWN: "unknown"}
_PROBLEM_LABELS: Final = {
    Verdict.FAIL: "Also failed",
    Verdict.INVALID: "Invalid check",
    Verdict.UNKNOWN: "Undecided check",
}


def print_verdict(console: Console, run: RunReport, reference: str = "") -> None:
    """Print the short verdict of a run: its main results, and what did not pass.

    Args:
        reference: The argument with which ``outlast report`` finds the run. The default is its directory.
    """
    out, summary = Lines(console), summarize(run)
    _overview(out, run, summary)
    faults = [
        f"{fault.fault} on {', '.join(fault.targets)} did not take effect: {fault.evidence}"
        if fault.effective is False and not fault.ending
        else fault_line(fault)
        for fault in run.faults
    ]
    if len(faults) > FAULTS_MAX:
        kinds = dict.fromkeys(fault.fault for fault in run.faults)
        faults = [f"{len(faults):,} injected ({', '.join(kinds)})"]
    _fields(out, "Faults" if len(run.faults) > 1 else "Fault", faults)
    _results(out, run, summary)
    actions = operator_lines(run)
    if len(actions) > ACTIONS_MAX + 1:
        actions[ACTIONS_MAX:] = [f"and {len(actions) - ACTIONS_MAX:,} more; see the full report"]
    _fields(out, "Operator action", actions)
    if summary.split_brain.verdict is not Verdict.FAIL:
        _fields(out, "Two primaries", [period.summary for period in run.two_primaries[:1]])
    if run.verdict is not Verdict.PASS:
        _fields(out, "Scripts", notable_sentences(run.scripts, run.faults))
    _explanations(out, summary)
    add_differences(out, run.lab_differences, brief=True)
    out.line()
    if run.verdict is not Verdict.PASS:
        out.command("Repeat", run.replay)
    out.command("Full report", f"outlast report {shlex.quote(reference or run.store)}")
    out.print()


def print_run(console: Console, run: RunReport) -> None:
    """Print the full report of a run."""
    out, summary = Lines(console), summarize(run)
    _overview(out, run, summary, (run.title or "", "dim"))
    _results(out, run, summary)
    _explanations(out, summary)
    add_differences(out, run.lab_differences)
    add_details(out, run)
    out.line()
    out.command("Stored in", run.store)
    out.command("Repeat", run.replay)
    out.print()


def print_brief(console: Console, member: MemberReport) -> None:
    """Print a test of a suite on one line, followed by whatever went wrong in it."""
    out = Lines(console, indent=6)
    if isinstance(member, SkippedReport):
        out.prose(f"{member.drill}: {member.reason}", lead=(f"{SKIPPED.upper()}  ", "dim"))
        out.print()
        return
    run = member if isinstance(member, RunReport) else None
    figures = [*(_brief_figures(run) if run else ()), *filter(None, [member.postgresql.label])]
    title = f"{member.drill}: {member.title}" + (f" ({'; '.join(figures)})" if figures else "")
    out.prose(title, lead=(f"{member.verdict.upper()}  ", VERDICT_STYLES[member.verdict]))
    out.field("Warning", member.postgresql.warning or "", "bold yellow")
    out.field("Warning", run.fast_forward_note if run else "", "bold yellow")
    _fields(out, "Warning", [check.summary for check in member.checks if check.name == REPEATED_STEPS_CHECK])
    out.field("Outcome", member.expectation.outcome if member.expectation else "")
    if run is not None:
        _fields(out, "Operator action", operator_lines(run))
        _fields(out, "Two primaries", [period.summary for period in run.two_primaries])
        _fields(out, "Logs", list(run.logs.notes) if run.logs else [])
    if member.verdict is not Verdict.PASS:
        for check in member.checks:
            if check.verdict is not Verdict.PASS:
                # `run` is None for a test without a recorded workload. Print the evidence only for such a test,
                # because the others have a full report that shows it.
                add_check(out, check, indent=6, evidence=run is None and check.name != DIFFERENCES_CHECK)
                if run is None and check.cause is not None and check.cause.change is not None:
                    _suggest(out, suggestions_for(check.cause, member.replay))
        if run is None:
            out.command("Stored in", member.store)
        else:
            _explanations(out, summarize(run))
            out.command("Full report", f"outlast report {shlex.quote(run.store)}")
        out.command("Repeat", member.replay)
    out.print()


def print_suite_verdict(console: Console, suite: SuiteReport) -> None:
    """Print the verdict of a suite, below the lines of its tests."""
    counts = Counter(member.verdict for member in suite.members if not isinstance(member, SkippedReport))
    parts = [f"{counts[Verdict.PASS]:,} of {plural(suite.ran, 'test')} passed"]
    parts += [f"{counts[verdict]:,} {word}" for verdict, word in _COUNTED.items() if counts[verdict]]
    out = Lines(console, indent=0, label_width=8)
    add_differences(out, suite.lab_differences)
    out.line()
    out.verdict(
        suite.verdict,
        f"suite {suite.suite} on {suite.system}: {', '.join(parts)}, {suite.skipped:,} skipped "
        f"({suite.duration_s:,.0f} s)",
        (suite.ended or "", "bold yellow"),
        *((line, "") for line in suite.version_lines),
    )
    out.command("Repeat:", suite.replay)
    out.print()


def _overview(out: Lines, run: RunReport, summary: RunSummary, *more: Span) -> None:
    """Add the verdict, what was tested, and the chart."""
    setup = [f"profile {run.profile}" * bool(run.profile), f"sync {run.sync}" * bool(run.sync)]
    setup += [run.postgresql.label or ""]
    setup += dict.fromkeys(f"consistency {check.consistency}" for check in run.checks if check.consistency)
    settings = ", ".join(filter(None, setup))
    headline, _, quoted = summary.headline.partition("\n")
    out.verdict(
        run.verdict,
        headline,
        *((f"| {line}", "dim") for line in quoted.splitlines()),
        (f"{run.drill} on {run.system}" + (f" ({settings})" if settings else ""), ""),
        *more,
        (versions_line(run.versions), "dim"),
        (unobserved_line(run.unobserved), "yellow"),
        (run.program.assistance if run.program else "", "yellow"),
        (run.postgresql.warning or "", "bold yellow"),
        (run.fast_forward_note, "bold yellow"),
        (_accepted_note(run), "bold yellow"),
    )
    out.line()
    for line in run.picture:
        out.line((f"  {line}", ""))
    if run.picture:
        out.line()


def _accepted_note(run: RunReport) -> str:
    check = run.check(DIFFERENCES_CHECK)
    return f"{check.summary.capitalize()}." if check and check.verdict is Verdict.PASS else ""


def _results(out: Lines, run: RunReport, summary: RunSummary) -> None:
    """Add the main results, such as data loss and downtime, then any notes and the other failed checks.

    Checks with an invalid or unknown verdict are listed with the failed ones.
    """
    connections = [summary.new_connections] if run.connections or summary.downtime.is_measured else []
    statements = (summary.data_loss, summary.downtime, *connections, summary.split_brain)
    for statement in () if run.check("experiment") and not run.faults else statements:
        verdict = statement.verdict
        if verdict is None or verdict is Verdict.PASS:
            out.field(statement.label, statement.text, "" if statement.is_measured else "dim")
        else:
            out.field(statement.label, f"{statement.text} [{verdict.upper()}]", VERDICT_STYLES[verdict])
    if run.program:
        for label, text in run.program.notes:
            out.field(label, text)
        out.command("Program output", run.program.output)
    if down := dict.fromkeys(name for fault in run.faults for name in fault.left_down):
        out.field(
            "Not tested", f"the return of {', '.join(down)}, whose server stays down until an operator acts"
        )
    if features := run.check(STILL_WORKS):
        broken = [piece.message for piece in features.evidence if piece.details[ALREADY_BROKEN]]
        _fields(out, "Already broken", broken)
        _fields(
            out, "Caution", [piece.message for piece in features.evidence if piece.details.get(NOT_COUNTED)]
        )
    for check in summary.other_problems:
        if check.name == DIFFERENCES_CHECK:  # add_differences() reports this check in its own section
            continue
        text = f"{check.name}: {check.summary}{limit_text(check)}"
        out.field(_PROBLEM_LABELS[check.verdict], text, VERDICT_STYLES[check.verdict])
    for check in run.checks:
        if check.verdict is Verdict.FAIL:
            _fields(out, "Anomaly", [f"{name}: {meaning}" for name, meaning in check.explained.items()])


def _explanations(out: Lines, summary: RunSummary) -> None:
    for explanation in summary.explanations:
        out.field("Cause", explanation.cause)
        _fields(out, "Standbys", [standby.sentence for standby in explanation.standbys])
        _suggest(out, explanation.suggestions)


def _suggest(out: Lines, suggestions: Sequence[Suggestion]) -> None:
    for suggestion in suggestions[:1]:
        out.add_advice("Suggestion", suggestion.advice)
        out.field("Risk", suggestion.risk)
        out.field("Cost", suggestion.cost)
        out.command("Try it", suggestion.command)


def _fields(out: Lines, label: str, texts: list[str]) -> None:
    for number, text in enumerate(texts):
        out.field("" if number else label, text)


def _brief_figures(run: RunReport) -> list[str]:
    """Return the data loss and the downtime for a suite's line, each with its limit."""
    summary = summarize(run)
    return [
        f"{name}: {statement.value}" + (f", limit: {statement.limit}" if statement.limit else "")
        for name, statement in (("data loss", summary.data_loss), ("downtime", summary.downtime))
        if statement.is_measured
    ]
