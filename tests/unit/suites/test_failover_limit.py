"""A failover that misses a suite's 30 s is blamed on the manager's timeouts only when they explain it."""

import shlex
from io import StringIO

import pytest
from rich.console import Console

from outlast.clusters.capability_stub import unstarted
from outlast.config import load_cluster
from outlast.experiments.suites.suite import Stage
from outlast.history.store import load_run
from outlast.plugins.postgres.suites.queries import failover_finding
from outlast.report.terminal import print_brief
from outlast.run.aborted_runs import Unjudged, code_report
from outlast.run.cause_rules import explained_again
from outlast.run.request import RunRequest


def finding_for(took_s, *settings):
    cluster = unstarted(load_cluster("patroni", settings), "client-1")
    return failover_finding(Stage(cluster, 1, print), took_s, "time until a write")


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
