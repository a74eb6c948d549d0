"""The terminal report matches the JSON, and external text is never treated as markup."""

from __future__ import annotations

import io
from dataclasses import replace
from pathlib import Path

import pytest
from histories import fault, ops, steady
from pages import partition_history
from reports import run_of
from rich.console import Console

from outlast._internal.results.checkers.base import Finding, Verdict, worst
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import RunReport, run_report
from outlast._internal.results.report.suite_report import SkippedReport, SuiteReport
from outlast._internal.results.report.terminal import (
    print_brief,
    print_run,
    print_suite_verdict,
    print_verdict,
)

HOSTILE = "[red]x[/red] [link=file:///etc]\x1b[31m"


def report() -> RunReport:
    history = History(ops(steady(0, 2)), faults=(replace(fault(1.0), evidence=HOSTILE),))
    run = RunDocument(
        name="d",
        system="patroni",
        profile="fast",
        seed=7,
        replay="outlast drill d --seed 7",
        started="",
        verdict="fail",
        findings=(
            {
                "name": "lost_writes",
                "verdict": "fail",
                "summary": "1 lost",
                "value": 1,
                "limit": 0,
                "evidence": [{"message": f"{HOSTILE} was acknowledged", "ops": [1], "details": {}}],
            },
        ),
        notes={"title": "t", "sync": "on"},
    )
    return run_report(history, run, Path("store"))


def printed(run: RunReport) -> str:
    out = io.StringIO()
    print_run(Console(file=out, width=200), run)
    return out.getvalue()


def test_the_document_counts_every_op_once() -> None:
    run = report()
    assert run.ops.invoked == run.ops.ok == run.acked == 20
    assert run.acked_lost == 1
    assert run.outage_s is None, "what no checker measured is not made up"


def verdict_of(run: RunReport, console: Console | None = None) -> str:
    console = console or Console(width=80, force_terminal=False)
    with console.capture() as captured:
        print_verdict(console, run)
    return captured.get()


def test_the_short_verdict_has_the_result_the_figures_and_the_next_command() -> None:
    lines = [" ".join(line.split()) for line in verdict_of(report()).splitlines()]
    assert lines[:2] == [
        "FAIL Data loss: 1 committed write is missing.",
        "d on patroni (profile fast, sync on)",
    ]
    assert any(line.startswith("Data loss (RPO) 1 write") for line in lines)
    assert any(line.startswith("Downtime (RTO) not measured") for line in lines)
    assert lines[-2:] == ["Repeat outlast drill d --seed 7", "Full report outlast report store"]
    assert len(lines) <= 18


def test_only_the_full_report_has_evidence_and_passed_checks() -> None:
    run = report()
    run = replace(run, checks=(*run.checks, CheckResult("replicas_equal", Verdict.PASS, "the same rows")))
    for detail in ("was acknowledged", "pass  replicas_equal: the same rows", "20 succeeded"):
        assert detail in printed(run)
        assert detail not in verdict_of(run)


@pytest.mark.parametrize("verdict", [Verdict.FAIL, Verdict.INVALID, Verdict.UNKNOWN])
@pytest.mark.parametrize("beside_loss", [True, False])
def test_the_short_verdict_hides_no_check_that_did_not_pass(verdict: Verdict, beside_loss: bool) -> None:
    names = ("fault_effects", "outage", "restorable", "recovery", "a_plugins_check")
    checks = [CheckResult(name, verdict, f"the reason of {name}") for name in names]
    checks += report().checks if beside_loss else ()
    text = verdict_of(run_of("d", worst(check.verdict for check in checks), *checks))
    for name in names:
        assert f"the reason of {name}" in text


@pytest.mark.parametrize(
    ("finding", "limit"),
    [
        (Finding("outage", Verdict.PASS, "s", 20.0, 45.0), "at most 45 s"),
        (Finding("leader_changes", Verdict.PASS, "s", 1, 1), "at least 1"),
        (Finding("leader_changes", Verdict.FAIL, "s", 1, 0), "none"),
        (Finding("undeclared", Verdict.PASS, "s", 5, 3, at_least=True), "at least 3"),
        (Finding("undeclared", Verdict.FAIL, "s", 2, 3, at_least=True), "at least 3"),
        (Finding("undeclared", Verdict.FAIL, "s", 5, 3), "at most 3"),
    ],
)
def test_a_limit_is_shown_with_its_direction(finding: Finding, limit: str) -> None:
    text = printed(run_of("d", finding.verdict, CheckResult.of(finding)))
    assert f"{finding.name}: s (limit: {limit})" in text


@pytest.mark.parametrize(("system", "legend"), [("patroni", "P primary"), ("raftlog", "L leader")])
def test_the_chart_names_the_roles_of_its_system(system: str, legend: str) -> None:
    document = RunDocument("d", system, "fast", 7, "", "", "pass")
    text = verdict_of(run_report(partition_history(), document, Path("store")))
    assert legend in text and legend[0] * 5 in text


def test_prose_is_wrapped_on_a_terminal_only_and_commands_never() -> None:
    reason, command = "a long reason " * 12 + "ends", "outlast drill d" + " --set a=b" * 12
    run = run_of("d", "invalid", CheckResult("experiment", Verdict.INVALID, reason), replay=command)
    assert reason in verdict_of(run)
    narrow = verdict_of(run, Console(width=60, height=25, force_terminal=True, color_system=None))
    assert [line for line in narrow.splitlines() if len(line) > 60] == [f"  Repeat           {command}"]


def test_a_suite_counts_each_verdict_and_shows_why_a_test_did_not_pass() -> None:
    members = (run_of("a", "pass"), report(), run_of("c", "invalid"), SkippedReport("e", "t", "no reason"))
    console = Console(force_terminal=False)
    with console.capture() as captured:
        for member in members:
            print_brief(console, member)
        print_suite_verdict(
            console, SuiteReport("s", "t", "patroni", Verdict.FAIL, None, 1, "", "", 61.27, members)
        )
    text = captured.get()
    assert "FAIL  suite s on patroni: 1 of 3 tests passed, 1 failed, 1 invalid, 1 skipped (61 s)" in text
    assert "fail  lost_writes: 1 lost" in text and "outlast report store" in text


def test_text_from_outside_is_printed_literally() -> None:
    text = printed(report())
    assert "[red]x[/red]" in text
    assert "\x1b[31m" not in text
