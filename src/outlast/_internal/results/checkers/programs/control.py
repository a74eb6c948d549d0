"""Counts a program as down for as long as it is unlike its control run."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.wording import rounded_seconds
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.checkers.programs.advice import NEVER_RECONNECTED
from outlast._internal.results.checkers.programs.diagnosis import cause_in_program, printed_error, quoting
from outlast._internal.results.checkers.programs.downtime import RECOVERED_AFTER, RECOVERY
from outlast._internal.results.checkers.programs.starvation import invalidate_as_starved
from outlast._internal.results.checkers.programs.steady_state import MARGIN_NS
from outlast._internal.results.history.comparison import ComparedMeasure, MeasureKind
from outlast._internal.results.history.history import History
from outlast._internal.results.history.programs import HEADLINE, ProgramRecord

_TELLING: Final = (MeasureKind.OLDEST_TRANSACTION, MeasureKind.BAD_RESPONSES, MeasureKind.ERRORS)
"""The differences that say more than that some work did not resume."""


def with_comparison(finding: Finding, history: History, record: ProgramRecord) -> Finding:
    """Return the finding about a program's downtime, made worse if the program ended unlike its control."""
    comparison = record.comparison
    if comparison is None or finding.verdict is Verdict.INVALID:
        return finding
    if comparison.stopped_requests:
        summary = (
            f"{comparison.stopped_requests[0]} stopped succeeding in the run without a fault too. If the login "
            "expires or a rate limit applies, lengthen or raise it"
        )
        stopped = Finding(finding.name, Verdict.UNKNOWN, summary, limit=finding.limit)
        # Overload can make requests time out, but it does not turn them away.
        is_turned_away = any(error.startswith(("HTTP 3", "HTTP 4")) for error in history.ops.error_names)
        return replace(stopped, obstacle="idle-requests") if is_turned_away else stopped
    different = [measure for measure in comparison.measures if measure.result == "different"]
    if finding.verdict is Verdict.FAIL:
        is_vague = finding.cause is not None and finding.cause.rule == NEVER_RECONNECTED
        if is_vague and any(measure.kind in _TELLING for measure in different):
            return replace(finding, cause=_cause(record, different, comparison.until_ns))
        return finding
    if different and comparison.is_confirmed:
        return _failed(finding, history, _cause(record, different, comparison.until_ns), comparison.until_ns)
    doubtful = [measure for measure in comparison.measures if measure.result != "same"]
    doubts = _listed(doubtful)
    if finding.verdict is Verdict.PASS and doubtful and all(measure.is_starved for measure in doubtful):
        measured = (
            f"your program and the servers waited for a CPU {comparison.cpu_wait_share:.0%} of the time, "
            f"and {comparison.control_cpu_wait_share:.0%} in the control run"
        )
        return invalidate_as_starved(replace(finding, summary=f"the runs differ in {doubts}"), measured)
    if finding.verdict is Verdict.PASS and (doubts or comparison.error):
        summary = comparison.error or f"a difference from the control run stayed doubtful ({doubts})"
        return replace(finding, verdict=Verdict.UNKNOWN, summary=summary)
    return finding


def _listed(measures: list[ComparedMeasure]) -> str:
    """Describe the first measure of each kind that is higher, and the first that is lower."""
    texts: dict[tuple[MeasureKind, bool], str] = {}
    for measure in measures:
        texts.setdefault((measure.kind, measure.value > measure.control_high), measure.text)
    return "; ".join(texts.values())


def _cause(record: ProgramRecord, different: list[ComparedMeasure], until_ns: int) -> Cause:
    is_open = any(measure.kind is MeasureKind.OLDEST_TRANSACTION for measure in different)
    rule = "program-never-commits" if is_open else "program-unlike-control"
    printed = printed_error(record, until_ns - 4 * MARGIN_NS)
    shown = [measure for measure in different if not (printed and measure.kind is MeasureKind.OUTPUT)]
    sentence = f"It differs in {_listed(shown)}." if shown else "It differs only in its output."
    return quoting(cause_in_program(record, rule, sentence), printed)


def _failed(finding: Finding, history: History, cause: Cause, until_ns: int) -> Finding:
    from_s = seconds_in(history, max(fault.started_ns for fault in history.faults))
    until_s = seconds_in(history, until_ns)
    recovery = (
        f"your program was still unlike its control run {rounded_seconds(until_s - from_s)} after the fault"
    )
    details: dict[str, JSON] = {
        **(finding.evidence[0].details if finding.evidence else {}),
        **dict.fromkeys(("detect_s", "promote_s", "route_s", RECOVERED_AFTER)),
        "from_s": round(from_s, 6),
        "until_s": round(until_s, 6),
        "ended": False,
        RECOVERY: recovery,
        HEADLINE: f"{recovery.capitalize()}, although the cluster had recovered.",
    }
    evidence = Evidence(f"unlike the control from {from_s:.1f} s to {until_s:.1f} s", (), details)
    return replace(
        finding,
        verdict=Verdict.FAIL,
        summary=recovery,
        value=round(until_s - from_s, 6),
        evidence=(evidence,),
        cause=cause,
    )
