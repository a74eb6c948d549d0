"""``until: recovered`` on a real cluster."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.results.checkers.base import Verdict

pytestmark = pytest.mark.lab

DRILL = "workload: {append: {clients: 4, rate: 50/s}}\nuntil: recovered\n"


async def test_the_load_ends_once_the_old_primary_follows_again(run: Any) -> None:
    outcome = await run(
        f"{DRILL}timeline: [{{at: 0.5s, action: switchover}}]\nduration: 120s\n"
        "checks: {leader_changes: 1, outage_s: 90, rejoin_s: 90}\n"
    )
    assert outcome.verdict is Verdict.PASS, outcome.document.findings
    report = outcome.report()
    assert (report.load_end.reason, report.load_end.missing) == ("recovered", None)
    assert report.faults[0].healed_s < report.load_s < 120


async def test_a_cluster_that_only_looks_healthy_so_far_gets_the_full_duration(run: Any) -> None:
    pause = "{at: 0.2s, fault: process_pause, on: primary, heal: 0.3s, params: {process: manager}}"
    report = (await run(f"{DRILL}timeline: [{pause}]\nduration: 3s\n")).report()
    assert report.load_end.reason == "duration"
    assert report.load_end.missing
    assert report.load_s >= 3
