"""A failover that misses a suite's 30 s is blamed on the manager's timeouts only when they explain it."""

import shlex
from dataclasses import replace
from io import StringIO
from unittest.mock import AsyncMock, Mock, patch

import pytest
from rich.console import Console

import outlast._internal.experiments.suites.suite as suite_module
from outlast._internal.base.config import load_cluster
from outlast._internal.drill.run.aborted_runs import Unjudged, code_report
from outlast._internal.drill.run.cause_rules import explained_again
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.labs import SuiteLabs
from outlast._internal.experiments.suites.suite import Stage, Suite, SuiteCheck, run_suite
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.postgres.suites.queries import failover_finding
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.terminal import print_brief


def finding_for(took_s, *settings, is_abrupt=True):
    cluster = unstarted(load_cluster("patroni", settings), "client-1")
    return failover_finding(Stage(cluster, 1, print), took_s, "time until a write", is_abrupt=is_abrupt)


async def test_the_report_names_the_ttl_and_prints_a_command_whose_timeouts_meet_the_limit(tmp_path):
    what = Unjudged("ten-records", "", load_cluster("patroni"), 1, "outlast suite failover --seed 1", 0, "")
    request = RunRequest(seed=1, new_folder=lambda _name: tmp_path)
    report = await code_report(what, [finding_for(32.0)], request)
    console = Console(file=StringIO(), width=300)
    print_brief(console, report)
    printed = console.file.getvalue()

    assert (report.verdict, report.checks[0].limit) == ("fail", 30)
    assert "ttl: 30 cannot meet the limit of 30 s" in printed
    (line,) = (line for line in printed.splitlines() if "Try it" in line)
    command = shlex.split(line.partition("Try it")[2])
    assert command[:3] == ["outlast", "suite", "failover"]
    settings = [command[index + 1] for index, word in enumerate(command) if word == "--set"]
    assert unstarted(load_cluster("patroni", settings), "client-1").model.outage_s <= 30

    history, document = load_run(tmp_path)
    assert "ttl: 30" in explained_again(document.findings[0], history, document)["cause"]["sentence"]


@pytest.mark.parametrize(("took_s", "settings"), [(46.0, ()), (32.0, ("profile=fast",))])
def test_a_failover_that_is_slower_than_its_timeouts_allow_is_not_blamed_on_them(took_s, settings):
    finding = finding_for(took_s, *settings)
    assert (finding.verdict, finding.cause) == ("fail", None)


@pytest.mark.parametrize(("ttl", "took_s", "verdict"), [(30, 31.0, "invalid"), (45, 47.5, "fail")])
async def test_overload_excuses_a_slow_failover_only_if_the_timeouts_could_meet_the_limit(
    ttl, took_s, verdict, tmp_path
):
    async def too_slow(_stage):
        return [finding_for(took_s, f"patroni.ttl={ttl}")]

    suite = Suite("x", "X", None, (), (SuiteCheck("too-slow", "", too_slow),))
    with (
        patch.object(SuiteLabs, "cluster", AsyncMock(return_value=Mock(spec=["spec", "lab"]))),
        patch.object(suite_module, "wait_until_ready", AsyncMock()),
        patch.object(
            suite_module,
            "invalidate_if_overloaded",
            lambda finding, *_: replace(finding, verdict=Verdict.INVALID),
        ),
    ):
        report = await run_suite(suite, RunRequest(seed=1, new_folder=lambda _name: tmp_path))
    (check,) = report.members[0].checks
    assert check.verdict == verdict
    assert f"ttl: {ttl} cannot meet" in check.cause.sentence


def test_a_slow_failover_after_a_clean_stop_is_not_blamed_on_the_timeouts():
    finding = finding_for(32.0, is_abrupt=False)
    assert (finding.verdict, finding.cause) == ("fail", None)
