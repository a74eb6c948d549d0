"""A run's summary: what it states, and what it must not claim."""

from __future__ import annotations

import pytest
from reports import run_of
from rich.console import Console

from outlast._internal.results.checkers.base import Evidence, Verdict
from outlast._internal.results.checkers.causes.cause import Cause, SettingChange
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import Expectation, FaultReport, OutagePhases
from outlast._internal.results.report.summary import summarize
from outlast._internal.results.report.terminal import print_verdict

PASS, FAIL, UNKNOWN, INVALID = Verdict.PASS, Verdict.FAIL, Verdict.UNKNOWN, Verdict.INVALID
ASYNC = Cause("async", "Replication was asynchronous.", change=SettingChange({"sync": "on"}, "Commits wait."))


def loss(count: int, verdict: Verdict = FAIL, limit: int = 0, cause: Cause | None = None) -> CheckResult:
    return CheckResult("lost_writes", verdict, "its summary", count, limit, cause=cause)


def test_data_loss_is_the_headline_whatever_else_failed() -> None:
    outage = CheckResult("outage", FAIL, "", 31.0, 30.0)
    rejoin = CheckResult("rejoin", FAIL, "n1 did not rejoin")
    summary = summarize(run_of("x", "fail", outage, rejoin, loss(2410)))
    assert summary.headline == "Data loss: 2,410 committed writes are missing."
    assert summary.downtime.text == "31.0 s (limit: at most 30 s)"
    assert summary.other_problems == (rejoin,)


def test_a_loss_within_its_limit_is_still_stated() -> None:
    summary = summarize(run_of("x", "pass", loss(1, PASS, 5), acked_lost=1))
    assert summary.headline == "All checks passed, with 1 committed write lost (within the limit)."
    assert (summary.data_loss.value, summary.data_loss.limit) == ("1 write", "at most 5 writes")


@pytest.mark.parametrize("promote_s", [None, 0.0], ids=["not measured", "as older runs store it"])
def test_a_phase_that_was_not_measured_has_no_figure(promote_s: float | None) -> None:
    run = run_of("x", "pass", CheckResult("outage", PASS, "", 10.0), outage=OutagePhases(7.2, promote_s))
    assert summarize(run).downtime.detail == (
        "detection and promotion 7.2 s, reconnection not measured (the rest includes idle time between writes)"
    )


def test_a_duplicate_is_not_called_data_loss() -> None:
    assert summarize(run_of("x", "fail", loss(0))).headline == "The lost_writes check failed: its summary."


def test_what_was_not_measured_is_never_none() -> None:
    unread = CheckResult("lost_writes", UNKNOWN, "no final read")
    summary = summarize(run_of("x", "unknown", unread, acked_lost=None))
    assert [statement.value for statement in summary.statements] == ["not measured"] * 3
    assert summary.headline == "The result is unknown: no final read."
    assert "data loss" not in summarize(run_of("x", "pass", acked_lost=None)).headline


def test_an_invalid_run_gives_the_reason() -> None:
    checks = (CheckResult("outage", UNKNOWN, "other"), CheckResult("fault_effects", INVALID, "no effect"))
    assert summarize(run_of("x", "invalid", *checks)).headline == "The run is invalid: no effect."


def test_rounding_never_hides_that_a_limit_was_exceeded() -> None:
    summary = summarize(run_of("x", "fail", CheckResult("outage", FAIL, "", 26.016, 26.0)))
    assert summary.headline == "Downtime was 26.016 s, over the limit of 26 s."


def test_an_outage_that_never_ended_is_a_lower_bound() -> None:
    outage = CheckResult("outage", FAIL, "", 40.0, 26.0, evidence=(Evidence("", (), {"ended": False}),))
    summary = summarize(run_of("x", "fail", outage))
    assert (
        summary.headline
        == "Downtime was at least 40.0 s: the cluster was still unavailable when the workload ended."
    )
    assert summary.downtime.value == "at least 40.0 s"


def test_an_expected_failure_is_not_reported_as_survival() -> None:
    expectation = Expectation("as expected", {}, (FAIL, (loss(3),)))
    summary = summarize(run_of("x", "pass", expectation=expectation))
    assert summary.headline == "The expected failure occurred. Data loss: 3 committed writes are missing."


@pytest.mark.parametrize(
    ("replay", "command"),
    [
        (
            "outlast drill 'a b.yaml' --set sync=off --seed 7",
            "outlast drill 'a b.yaml' --seed 7 --set sync=on",
        ),
        ("outlast drill x --lab mine --seed 7", ""),
        ("pytest tests/test_app.py", ""),
    ],
)
def test_a_suggestion_has_a_command_only_if_that_can_apply_it(replay: str, command: str) -> None:
    (explanation,) = summarize(run_of("x", "fail", loss(3, cause=ASYNC), replay=replay)).explanations
    (suggestion,) = explanation.suggestions
    assert (suggestion.advice, suggestion.cost, suggestion.command) == (
        "Set sync=on.",
        "Commits wait.",
        command,
    )


def test_an_unidentified_cause_says_where_to_look() -> None:
    (explanation,) = summarize(run_of("x", "fail", loss(3, cause=Cause()))).explanations
    assert not explanation.is_identified
    assert "not identified" in explanation.cause and "runs/x" in explanation.cause


@pytest.mark.parametrize("omitted", [None, 2390])
def test_the_remainder_counts_cases_that_were_not_stored(omitted: int | None) -> None:
    check = CheckResult(
        "lost_writes", FAIL, "", anomalies={"lost": 2410}, evidence=(Evidence(""),) * 20, omitted=omitted
    )
    assert (check.remainder(5), check.remainder(50)) == (2405, 2390)


@pytest.mark.parametrize(
    ("fault_s", "lost_until_s", "detail"),
    [
        (24.5, 20.0, "detection 0.0 s, promotion 1.5 s, reconnection 24.5 s"),
        (5.0, 20.0, ""),
        (5.0, 50.4, "writes that were later lost count as downtime"),
    ],
    ids=["phases", "detected before the outage", "lost writes in the outage"],
)
def test_downtime_has_only_details_that_explain_it(fault_s: float, lost_until_s: float, detail: str) -> None:
    gap = Evidence("", (), {"from_s": 24.6, "until_s": 50.6})
    lost = Evidence("", (), {"lost_from_s": 19.0, "lost_until_s": lost_until_s})
    run = run_of(
        "x",
        "fail",
        CheckResult("outage", PASS, "", 26.0, 30.0, evidence=(gap,)),
        CheckResult("lost_writes", FAIL, "", 3, 0, evidence=(lost,)),
        outage=OutagePhases(0.03, 1.5, 24.47),
        faults=(FaultReport("process_kill", ("n1",), {}, fault_s, fault_s, None, True, "", ()),),
    )
    assert summarize(run).downtime.detail == detail


@pytest.mark.parametrize(
    ("remedy", "value", "added"),
    [
        ("Set a.b to 0.", 0, ""),
        ("Set b to on.", True, ""),
        ("Try a.b=10.", 1, " For this cluster, set a.b=1."),
    ],
)
def test_a_value_that_the_advice_states_is_not_repeated(remedy: str, value: object, added: str) -> None:
    cause = Cause("r", "Why.", remedy=remedy, change=SettingChange({"a.b": value}, ""))
    (explanation,) = summarize(run_of("x", "fail", loss(3, cause=cause))).explanations
    assert explanation.suggestions[0].advice == remedy + added


def test_a_second_cause_does_not_repeat_the_advice_of_the_first() -> None:
    first = Cause("a", "Why.", remedy="Wait for a standby: use sync=on.", change=ASYNC.change)
    second = Cause("b", "Why.", remedy="Use sync=on. Fence it.", change=ASYNC.change)
    run = run_of("x", "fail", loss(3, cause=first), CheckResult("rejoin", FAIL, "", cause=second))
    assert [(one.suggestions[0].advice, one.suggestions[0].cost) for one in summarize(run).explanations] == [
        (first.remedy, "Commits wait."),
        ("Fence it. See also the suggestion above.", "See the cost above."),
    ]


def test_the_terminal_labels_the_cost() -> None:
    console = Console(width=80, force_terminal=False)
    with console.capture() as captured:
        print_verdict(console, run_of("x", "fail", loss(3, cause=ASYNC)))
    assert ["Cost", "Commits", "wait."] in [line.split() for line in captured.get().splitlines()]


@pytest.mark.parametrize("change", [None, ASYNC.change])
def test_the_short_summary_prints_the_risk_below_the_advice(change: SettingChange | None) -> None:
    cause = Cause("a", "Why.", remedy="Use sync=on.", change=change, risk="Writes stop.")
    console = Console(width=80, force_terminal=False)
    with console.capture() as captured:
        print_verdict(console, run_of("x", "fail", loss(3, cause=cause)))
    assert "Suggestion Use sync=on. Risk Writes stop." in " ".join(captured.get().split())
