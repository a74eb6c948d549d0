"""Real drills that must not pass: a lost write, and a fault that had no effect."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from program import outlast, outlast_in_process

from outlast._internal.drill.faults.base import Injection
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.interfaces.base import Cluster

pytestmark = pytest.mark.lab

KILL = """
cluster: {preset: streaming, profile: fast, nodes: 2}
workload: {append: {clients: 2, rate: 50/s}}
timeline: [{at: 1s, fault: process_kill, on: primary}]
duration: 4s
"""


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
    run = failed_drill("primary-partition", "timeline.0.at=2s", "timeline.0.heal=after_failover")
    assert run["acked_lost"] > 0
    lost = next(check for check in run["checks"] if check["name"] == "lost_writes")
    assert lost["verdict"] == "fail"
    assert lost["evidence"][0]["details"]["node"] == "pg-node-1"
    assert "probe packets were dropped" in run["faults"][0]["evidence"]


def test_a_fault_whose_injection_does_nothing_makes_the_run_invalid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def do_nothing(_self: object, cluster: Cluster, injection: Injection) -> None:
        """Stand in for the kill."""

    monkeypatch.setattr(type(fault("process_kill")), "act", do_nothing)
    (tmp_path / "kill.yaml").write_text(KILL)
    page, again = tmp_path / "drill.html", tmp_path / "report.html"
    done = outlast_in_process("drill", str(tmp_path / "kill.yaml"), "--json", "--html", str(page))
    assert (done.code, done.json["verdict"]) == (2, "invalid"), done.out or done.err
    effects = next(check for check in done.json["checks"] if check["name"] == "fault_effects")
    assert "did not take effect" in effects["summary"]
    assert "still run" in done.json["faults"][0]["evidence"]
    outlast_in_process("report", done.json["store"], "--html", str(again))
    assert "did not take effect" in page.read_text()
    assert page.read_text() == again.read_text()
