"""The release check covers everything that ships, and counts only a real pass as a pass."""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

import pytest
from tools.release_check import judge, plan, runner

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.config.loader import drill_names, drill_suites
from outlast._internal.base.registry import default_system
from outlast._internal.experiments.suites.definition import suite_names
from outlast._internal.experiments.suites.expected import expected_of

PASSES = judge.Declaration()
FAILS = judge.Declaration(frozenset({"outage"}))
RACES = judge.Declaration(frozenset({"outage"}), is_race=True)


def report(verdict: str, check: str = "outage", **more: Any) -> dict[str, Any]:
    return {"verdict": verdict, "checks": [{"name": check, "verdict": verdict, "summary": ""}], **more}


def test_every_drill_declares_a_verdict_that_agrees_with_the_known_weaknesses() -> None:
    for name in drill_names():
        declared, needs = judge.declaration(name), load_drill(name).cluster
        weakness = expected_of(name, load_cluster(needs.preset or default_system(), needs=needs))
        if declared.checks or (weakness and weakness.must):
            assert weakness is not None, f"{name}: add its weakness to the system's weaknesses.py"
            assert declared.checks == set(weakness.checks), name
            assert not (declared.is_race and weakness.must), name


def test_every_suite_runs_and_every_drill_runs_once_on_its_default_cluster() -> None:
    items = [item for batch in plan.batches(plan.product_items()) for item in batch]
    drills = [item.drill for item in items if item.drill]
    assert sorted([*drills, *drill_suites()["kubernetes"]]) == list(drill_names())
    assert {item.target for item in items if item.kind == "suite"} == set(suite_names()) - {"kubernetes"}
    assert len({item.name for item in items}) == len(items)


@pytest.mark.parametrize(
    ("run", "declared", "status"),
    [
        (report("pass"), PASSES, "passed"),
        (report("fail"), None, "failed"),
        (report("invalid"), PASSES, "invalid"),
        (report("unknown"), RACES, "invalid"),
        ({"verdict": "skipped", "reason": "it needs root"}, PASSES, "skipped"),
        (report("pass", run=report("fail")), FAILS, "passed"),
        (report("pass", run=report("fail")), PASSES, "failed"),
        (report("pass", run=report("fail", "lost_writes")), RACES, "failed"),
        (report("pass"), FAILS, "failed"),
        (report("pass", lateness={"too_busy": "busy"}), FAILS, "invalid"),
        (report("pass"), RACES, "passed"),
        (
            report("pass", run={"checks": report("fail")["checks"] + report("invalid", "rejoin")["checks"]}),
            FAILS,
            "invalid",
        ),
    ],
)
def test_a_run_must_match_its_declaration(
    run: judge.Report, declared: judge.Declaration, status: str
) -> None:
    assert judge.judge_test(run, declared)[0] == status


def test_a_skip_or_an_incomplete_assessment_is_not_a_pass() -> None:
    assert judge.judge_pytest('<testcase><skipped message="no sshd"/></testcase>', 0) == (
        "skipped",
        "no sshd",
    )
    assert judge.judge_alerts({"verdict": "pass", "alerts": [{"alert": "A", "skipped": "x"}]})[0] == "skipped"
    assert judge.judge_assessment({"verdict": "fail", "ended": "budget"})[0] == "invalid"
    assert judge.judge_assessment({"verdict": "pass", "ended": "complete", "findings": []})[0] == "failed"


def test_it_resumes_and_repeats_a_failure_only_when_asked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    verdicts = {"good": ["pass"], "bad": ["fail", "pass"], "busy": ["invalid", "pass"]}

    def command(batch: list[plan.Item], _junit: Path) -> list[str]:
        verdict = verdicts[batch[0].target].pop(0)
        return ["sh", "-c", f"echo '{json.dumps(report(verdict))}'; exit {runner.EXIT_CODES[verdict]}"]

    def check(*arguments: str) -> tuple[int, str]:
        exit_code = runner.main(["--results", str(tmp_path), *arguments])
        return exit_code, capsys.readouterr().out.partition("== Results")[2]

    monkeypatch.setattr(plan, "command", command)
    monkeypatch.setattr(plan, "product_items", lambda: [plan.Item("drill", name, 1) for name in verdicts])
    monkeypatch.setattr(plan, "guide_items", list)
    monkeypatch.setattr(runner, "fingerprint", lambda *_: "old")
    assert check()[0] == check()[0] == 1
    assert verdicts == {"good": [], "bad": ["pass"], "busy": []}
    exit_code, summary = check("--retry-failed")
    assert exit_code == 0 and "failed   drill/bad" in summary and "invalid  drill/busy" in summary
    monkeypatch.setattr(runner, "fingerprint", lambda *_: "new")
    exit_code, summary = check("--status", "good")
    assert exit_code == 1 and "drill/good (passed on other code: old)" in summary


def test_a_crash_is_a_failure(tmp_path: Path) -> None:
    exit_code = asyncio.run(runner.execute([sys.executable, "-c", "1 / 0"], tmp_path, 60))
    status, detail = runner.outcome(plan.Item("drill", "switchover", 1), tmp_path, exit_code)
    assert status == "failed" and "ZeroDivisionError" in detail


@pytest.mark.parametrize(
    ("test", "status", "exit_code"),
    [("citus-worker", "skipped", 0), ("citus-worker", "failed", 1), ("other", "skipped", 1)],
)
def test_only_the_listed_tests_may_be_skipped(test, status, exit_code, tmp_path, monkeypatch, capsys) -> None:
    items = [plan.Item("suite", "failover", 1, test="lag"), plan.Item("suite", "patroni", 1, test=test)]
    monkeypatch.setattr(plan, "product_items", lambda: items)
    monkeypatch.setattr(plan, "guide_items", list)
    monkeypatch.setattr(runner, "fingerprint", lambda *_: "code")
    for item, result in zip(items, ("passed", status), strict=True):
        runner.Results(tmp_path).add(runner.Result(item.name, "code", result, "the reason", 1, ""))
    assert runner.main(["--results", str(tmp_path), "--status"]) == exit_code
    summary = capsys.readouterr().out.partition("== Results")[2]
    assert f"suite/patroni/{test} (1 s) the reason" in summary
    assert "failover: --profile=fast" in summary
    assert ("1 of its tests could not run" in summary) == (exit_code == 0)
