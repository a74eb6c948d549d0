"""Weaknesses that systems really have are found, and the setting that closes them is seen to close them.

Each needs a cluster with settings of its own, so these bring one up. The whole table is in tests/proof.
"""

from __future__ import annotations

from typing import Any

import pytest
from program import outlast
from verdicts import assert_sound

from outlast.checkers.base import Verdict
from outlast.faults.registry import fault
from outlast.pace import scaled
from outlast.systems.base import Cluster

pytestmark = pytest.mark.lab


def failed_drill(name: str, *settings: str) -> Any:
    """Run a shipped drill that must fail, under a light load; return its report."""
    short = ("sync=off", "workload.append.rate=50/s", *settings)
    done = outlast("drill", name, "--profile", "fast", *(f"--set={text}" for text in short), "--json")
    assert done.code == 1, done.out or done.err
    assert done.json["verdict"] == "fail"
    assert verdict_of(done.json, "fault_effects") == "pass"
    return done.json


def verdict_of(run: Any, name: str) -> str:
    return str(next(check["verdict"] for check in run["checks"] if check["name"] == name))


def test_asynchronous_replication_loses_what_a_cut_off_primary_acknowledged() -> None:
    run = failed_drill("primary-partition", "timeline.0.at=2s", "timeline.0.heal=32s", "duration=35s")
    assert run["acked_lost"] > 0
    lost = next(check for check in run["checks"] if check["name"] == "lost_writes")
    assert lost["verdict"] == "fail"
    assert lost["evidence"][0]["details"]["node"] == "pg-node-1"
    assert "datagrams vanished" in run["faults"][0]["evidence"]


def test_a_primary_without_manager_or_watchdog_makes_two_writers() -> None:
    run = failed_drill(
        "manager-kill", "watchdog=off", "timeline.0.at=2s", "timeline.0.heal=34s", "duration=37s"
    )
    assert verdict_of(run, "split_brain") == "fail"
    assert run["two_writers_s"] > 1
    assert run["acked_lost"] > 0


async def test_a_switchover_loses_nothing_and_pauses_writes_briefly(run: Any, cluster: Cluster) -> None:
    text = (
        "workload: {append: {clients: 8, rate: 100/s}}\n"
        "timeline:\n  - {at: 1s, action: switchover}\n"
        f"duration: {scaled(7):.0f}s\n"
    )
    outcome = await run(text)
    assert_sound(outcome.document.findings)
    (record,) = outcome.history.faults
    assert record.effective is True


@pytest.mark.slow
async def test_a_paused_process_is_seen_to_be_stopped_and_goes_on(run: Any) -> None:
    text = (
        "workload: {append: {clients: 8, rate: 100/s}}\n"
        "timeline:\n  - {at: 1s, fault: process_pause, on: one-standby, heal: 2s}\n"
        "duration: 6s\n"
    )
    outcome = await run(text)
    assert outcome.verdict is Verdict.PASS, outcome.document.findings
    (record,) = outcome.history.faults
    assert "stopped" in record.evidence
    assert fault("process_pause").name == record.fault
