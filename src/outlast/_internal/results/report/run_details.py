"""The detailed sections of a run's terminal report, which the full report adds to the short verdict."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.wording import plural, rounded_seconds
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.definition import LimitKind, definition_of
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.history.store import configuration_folder
from outlast._internal.results.report.cluster_logs import log_lines
from outlast._internal.results.report.differences import difference_lines
from outlast._internal.results.report.figures import AVAILABILITY_OF
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.lines import VERDICT_STYLES, Lines
from outlast._internal.results.report.program import unobserved_failures
from outlast._internal.results.report.refusals import Refusal
from outlast._internal.results.report.run_report import FaultReport, RunReport, lateness_words
from outlast._internal.results.report.scripts import call_lines

EVIDENCE_MAX: Final = 5
REFUSALS_MAX: Final = 5
_OUTCOMES: Final = {"fail": "failed", "info": "had an unknown outcome", "local": "committed only locally"}
_EFFECTS: Final = {True: "Took effect", False: "Did not take effect", None: "May not have taken effect"}


def add_details(out: Lines, run: RunReport) -> None:
    """Add the faults, every check, the workload, the logs and the settings."""
    _faults(out, run)
    if run.checks:
        out.heading("Checks")
    for check in run.checks:
        add_check(out, check, evidence=check.name != DIFFERENCES_CHECK)
    _workload(out, run)
    _cluster(out, run)
    logs = [*log_lines(run.logs), *(f"  {note}" for note in (run.logs.notes if run.logs else ()))]
    for heading, lines in (
        ("Scripts", call_lines(run.scripts)),
        ("Logs", logs),
        ("Settings", difference_lines(run.differences or ())),
    ):
        if lines:
            out.heading(heading)
        for line in lines:
            out.line((line.rstrip(), ""))
    if folder := configuration_folder(run.store):
        out.heading("Configuration files, without passwords (the edits of your commands may be missing)")
        out.line((f"  {folder}", ""))


def fault_line(fault: FaultReport) -> str:
    """Return what a fault was injected into, and when."""
    return f"{fault.fault} on {', '.join(fault.targets)} {fault.when}"


def operator_lines(run: RunReport) -> list[str]:
    """Return a line for each action that Outlast took in place of a human operator.

    If any such actions were turned off, a final line lists them.
    """
    lines = [f"at {action.at_s:.1f} s, {action.summary}" for action in run.operator.actions]
    return lines + [f"turned off: {', '.join(run.operator.off)}"] * bool(run.operator.off)


def add_check(out: Lines, check: CheckResult, indent: int = 2, *, evidence: bool = True) -> None:
    """Add a check's result and limit. If it did not pass and ``evidence`` is set, add its cause and evidence too."""
    lead = f"{' ' * indent}{check.label:<4}  "
    text = f"{check.name}: {check.summary}{limit_text(check)}"
    out.prose(text, lead=(lead, VERDICT_STYLES.get(check.label, "")))
    below = (" " * len(lead), "")
    for name, meaning in check.explained.items():
        out.prose(f"{name}: {meaning}", "dim", below)
    if check.verdict is Verdict.PASS or not evidence:
        return
    for line in check.cause_lines:
        if line.startswith(" "):
            out.line(below, (line, "dim"))
        else:
            out.prose(line, "bold", below)
    for piece in check.evidence[:EVIDENCE_MAX]:
        for line in piece.message.split("\n"):
            out.prose(line, lead=below)
    if remainder := check.remainder(EVIDENCE_MAX):
        stored = len(check.evidence)
        listed = f" (--json lists the first {stored:,})" if stored > EVIDENCE_MAX else ""
        out.prose(f"… and {remainder:,} more{listed}", "dim", below)


def limit_text(check: CheckResult) -> str:
    """Return a suffix such as `` (limit: at most 45 s)``, or "" if it cannot be worded or the summary has it."""
    limit, value, declared = check.limit, check.value, definition_of(check.name).limit
    if isinstance(limit, bool) or not isinstance(limit, int | float):
        return ""
    if declared is not None and declared.kind is not LimitKind.FACT:
        text = declared.describe(round(limit, 6 if declared.kind is LimitKind.SHARE else 3))
    elif check.margin and isinstance(value, int | float):
        # The check's definition does not say whether the limit is a maximum or a minimum. A positive margin means
        # that the limit is met, so a value below the limit with a positive margin implies a maximum.
        text = f"{'at most' if (check.margin > 0) == (value < limit) else 'at least'} {round(limit, 4):,.10g}"
    else:
        return ""
    return "" if text in check.summary and text != "none" else f" (limit: {text})"


def _faults(out: Lines, run: RunReport) -> None:
    if run.faults:
        out.heading("Faults")
    for fault in run.faults:
        out.prose(fault_line(fault), lead=("  ", ""))
        effect = _EFFECTS[fault.effective] + (f": {fault.evidence}" if fault.evidence else "")
        for text in (effect, fault.note, *(f"Method: {means}" for means in fault.means)):
            out.prose(text, "dim", ("    ", ""))


def _workload(out: Lines, run: RunReport) -> None:
    ops = run.ops
    out.heading("Workload")
    probes = f" (including {plural(ops.probes, 'probe')}, which availability ignores)" if ops.probes else ""
    counted = f"{ops.ok:,} succeeded, {ops.fail:,} failed, {ops.info:,} unknown{probes}"
    out.field("Operations", unobserved_failures(run.program) or counted)
    if run.availability is not None:
        # Rounded down, so that a run with downtime never shows 100%.
        share = f"{int(round(run.availability * 10_000, 6)) / 100:g}%"
        out.field(
            "Availability", f"{share} {AVAILABILITY_OF}" + (" (not checked)" if run.fast_forward else "")
        )
    out.field("Duration", run.load_end.summary if run.load_end else "")
    for number, refusal in enumerate(run.refused[:REFUSALS_MAX]):
        out.field("" if number else "Errors", _refusal(refusal))
    if rest := run.refused[REFUSALS_MAX:]:
        out.field("", f"and {plural(sum(group.ops for group in rest), 'operation')} with other errors")


def _refusal(refusal: Refusal) -> str:
    first, last = (f"{max(0, at_s):.1f}" for at_s in (refusal.first_s, refusal.last_s))
    period = f"at {first} s" if first == last else f"{first}–{last} s"
    outcome = _OUTCOMES.get(refusal.outcome, refusal.outcome)
    return f"{plural(refusal.ops, 'operation')} {outcome} ({period}): {refusal.reason}"


def _cluster(out: Lines, run: RunReport) -> None:
    fields = [("Operator action", line) for line in operator_lines(run)]
    fields += [("Two primaries", period.summary) for period in run.two_primaries]
    if run.rejoin_s is not None:
        fields.append(
            ("Recovery", f"healthy {rounded_seconds(run.rejoin_s)} after the last fault was healed")
        )
    if run.lateness is not None and isinstance(pressure := run.lateness["wanted"], int | float):
        fields.append(("CPU pressure", f"{pressure:.0%}, the {lateness_words(run.lateness)}"))
    if fields:
        out.heading("Cluster and test machine")
    for label, text in fields:
        out.field(label, text)
