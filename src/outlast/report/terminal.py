"""A run for a person at a terminal: the verdict, the figures against their limits, the proof, how to repeat it.

Made from the report alone, so that a stored run prints as it did. Everything from outside (names, messages of
servers) is printed literally. Meaning is in words; colour only helps.
"""

from __future__ import annotations

from typing import Final

from rich.console import Console
from rich.table import Table
from rich.text import Text

from outlast.checkers.base import Verdict
from outlast.history.history import JSON
from outlast.report.cluster_logs import log_lines
from outlast.report.differences import difference_lines
from outlast.report.findings import NOT_JUDGED, CheckResult
from outlast.report.literal import literal_text
from outlast.report.run_report import RunReport, lateness_words
from outlast.report.suite_report import SKIPPED, MemberReport, SkippedReport

EVIDENCE_MAX: Final = 5
REFUSALS_MAX: Final = 5
_OUTCOMES: Final = {"info": "unknown", "local": "on the primary alone"}
_STYLES: Final = {
    "pass": "bold green",
    "fail": "bold red",
    "unknown": "bold yellow",
    "invalid": "bold magenta",
}


def print_run(console: Console, run: RunReport) -> None:
    """Print a run."""
    console.print(
        Text.assemble(
            (run.verdict.upper(), _STYLES.get(run.verdict, "bold")),
            literal_text(f"  {run.drill} on {run.system}, profile {run.profile}, sync {run.sync}"),
            literal_text(f", {run.postgresql.label}" if run.postgresql.label else ""),
        )
    )
    if run.postgresql.warning:
        console.print(literal_text(f"      {run.postgresql.warning}", "bold yellow"))
    if run.fast_forward:
        console.print(literal_text(f"      {run.fast_forward_note}", "bold yellow"))
    if run.title:
        console.print(literal_text(f"      {run.title}", "dim"))
    for check in run.checks:
        if check.consistency:
            console.print(literal_text(f"      {check.name} held to {check.consistency}"))
    for line in run.picture:
        console.print(literal_text(f"  {line}"))
    console.print(_figures(run))
    for refusal in run.refused[:REFUSALS_MAX]:
        span = f"{refusal.first_s} s to {refusal.last_s} s"
        outcome = _OUTCOMES.get(refusal.outcome, refusal.outcome)
        console.print(literal_text(f"  refused {refusal.ops} {outcome}, {span}: {refusal.reason}"))
    for fault in run.faults:
        console.print(
            literal_text(
                f"  fault  {fault.fault} on {', '.join(fault.targets)} {fault.when}; "
                f"effective: {_yes(fault.effective)} ({fault.evidence})"
                + (f"; {fault.note}" if fault.note else "")
                + "".join(f"; by {means}" for means in fault.means)
            )
        )
    if run.load_end is not None and run.load_end.summary:
        console.print(literal_text(f"  load   {run.load_end.summary}"))
    for line in _remarks(run):
        console.print(literal_text(f"  {line}"))
    for check in run.checks:
        _print_check(console, check)
    for line in (*log_lines(run.logs), *difference_lines(run.differences or ())):
        console.print(literal_text(line, "dim"))
    console.print(literal_text(f"  store  {run.store}"))
    console.print(literal_text(f"  repeat {run.replay}"))


def print_brief(console: Console, member: MemberReport) -> None:
    """Print a member of a suite in a line, and what was wrong with it below."""
    if isinstance(member, SkippedReport):
        console.print(
            Text.assemble((SKIPPED.upper(), "dim"), literal_text(f"  {member.drill}: {member.reason}"))
        )
        return
    run = member if isinstance(member, RunReport) else None
    figures = [] if run is None else _brief_figures(run)
    figures += filter(None, [member.postgresql.label])
    console.print(
        Text.assemble(
            (member.verdict.upper(), _STYLES.get(member.verdict, "bold")),
            literal_text(
                f"  {member.drill}: {member.title}" + (f" ({', '.join(figures)})" if figures else "")
            ),
        )
    )
    if member.postgresql.warning:
        console.print(literal_text(f"  {member.postgresql.warning}", "bold yellow"))
    if run is not None and run.fast_forward:
        console.print(literal_text(f"  {run.fast_forward_note}", "bold yellow"))
    if member.expectation is not None:
        console.print(literal_text(f"  {member.expectation.outcome}"))
    for line in [] if run is None else _remarks(run):
        console.print(literal_text(f"  {line}", "dim"))
    if member.verdict is Verdict.PASS:
        return
    for check in member.checks:
        if check.verdict is not Verdict.PASS:
            _print_check(console, check)
    console.print(literal_text(f"  store  {member.store or None}"))
    console.print(literal_text(f"  repeat {member.replay}"))


def _remarks(run: RunReport) -> list[str]:
    """Return what the verdict alone would hide: Outlast's own help, second primaries, and missing logs."""
    lines = [f"operator  at {one.at_s:.1f} s, {one.summary}" for one in run.operator.actions]
    if run.operator.off:
        lines.append(f"operator  turned off: {', '.join(run.operator.off)}")
    lines += [f"note   {note}" for note in (run.logs.notes if run.logs else ())]
    return lines + [f"note   {period.summary}" for period in run.two_primaries]


def _brief_figures(run: RunReport) -> list[str]:
    """Return the figures of a suite's line, each with its limit where it has one."""
    limits = {check.name: check.limit for check in run.checks}
    measured = (
        ("acked", run.acked, None),
        ("acked_lost", run.acked_lost, limits.get("lost_writes", limits.get("restorable"))),
        ("outage_s", run.outage_s, limits.get("outage")),
    )
    return [
        " ".join(filter(None, (name, _figure(value), _limit(limit))))
        for name, value, limit in measured
        if value is not None
    ]


def _figures(run: RunReport) -> Table:
    """Return the figures that people ask for first, each with its limit."""
    limits = {check.name: check.limit for check in run.checks}
    parts = [
        f"{name.removesuffix('_s')} {_figure(value)}"
        for name, value in run.outage.to_document().items()
        if value is not None
    ]
    table = Table(box=None, pad_edge=False, padding=(0, 2), show_header=False)
    availability = run.availability
    unjudged = NOT_JUDGED if run.fast_forward else ""
    rows: list[tuple[str, JSON, str, str]] = [
        (
            "acked_lost",
            run.acked_lost,
            _limit(limits.get("lost_writes", limits.get("restorable"))),
            f"of {run.acked_writes} acknowledged writes",
        ),
        ("outage_s", run.outage_s, unjudged or _limit(limits.get("outage")), ", ".join(parts)),
        ("two_writers_s", run.two_writers_s, _limit(limits.get("split_brain")), ""),
        ("replicas_equal", _yes(run.replicas_equal), "", ""),
        (
            "availability",
            "" if availability is None else f"{availability:.4f}",
            unjudged,
            f"{run.ops.ok} ok, {run.ops.fail} fail, {run.ops.info} unknown"
            + (f", among them {run.ops.probes} probes that do not count" if run.ops.probes else ""),
        ),
        ("rejoin_s", run.rejoin_s, "", "from the last healing to a whole cluster"),
    ]
    if run.lateness is not None:
        rows.append(("waited_for_cpu", run.lateness["wanted"], "", lateness_words(run.lateness)))
    for name, value, limit, note in rows:
        if value is not None:  # what no check measured is no news
            table.add_row(*map(literal_text, (f"  {name}", _figure(value), limit, note)))
    return table


def _print_check(console: Console, check: CheckResult) -> None:
    console.print(
        Text.assemble(
            "  check  ",
            (check.label, _STYLES.get(check.label, "")),
            literal_text(f"  {check.name}: {check.summary}{_margin(check)}"),
        )
    )
    for name, meaning in check.explained.items():
        console.print(literal_text(f"           {name}: {meaning}", "dim"))
    if check.verdict is Verdict.PASS:
        return
    for line in check.cause_lines:
        console.print(literal_text(f"           {line}", "" if line.startswith(" ") else "bold"))
    for piece in check.evidence[:EVIDENCE_MAX]:
        console.print(literal_text(f"           {piece.message}"))
    if len(check.evidence) > EVIDENCE_MAX:
        console.print(
            literal_text(f"           … and {len(check.evidence) - EVIDENCE_MAX} more in the store")
        )


def _figure(value: JSON) -> str:
    return f"{value:.3f}" if isinstance(value, float) else str(value)


def _limit(limit: JSON) -> str:
    return "" if limit is None else f"limit {_figure(limit)}"


def _margin(check: CheckResult) -> str:
    """Return a check's limit and how far from it the value is, where it has both."""
    if check.margin is None:
        return ""
    if not check.limit or not check.margin:  # then a margin says no more than the value
        return f" [limit {_figure(check.limit)}]"
    return f" [limit {_figure(check.limit)}, margin {_figure(check.margin)}]"


def _yes(value: bool | None) -> str:
    return "unknown" if value is None else "yes" if value else "no"
