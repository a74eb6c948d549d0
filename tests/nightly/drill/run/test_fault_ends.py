"""On a real cluster, a fault's record has the time for which it really held."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import Ending, FaultRecord
from outlast._internal.results.history.store import load_run

pytestmark = pytest.mark.lab


def drill(duration_s: int, *steps: str) -> str:
    lines = (
        "name: fault-ends",
        "workload: {append: {clients: 2, rate: 20/s}}",
        f"duration: {duration_s}s",
        "timeline:",
    )
    return "\n".join((*lines, *(f"  - {{{step}}}" for step in steps)))


def held_s(record: FaultRecord) -> float:
    assert record.ended_ns is not None
    return (record.ended_ns - record.started_ns) / NS_PER_S


async def test_a_reboot_ends_when_the_power_is_back(run: Any, store: Path) -> None:
    await run(drill(12, "at: 0.5s, fault: host_restart, on: one-standby, params: {off_s: 2}"))
    (record,) = load_run(store)[0].faults
    assert record.ending == Ending.COMPLETED
    assert 2 <= held_s(record) < (record.at_ns - record.started_ns) / NS_PER_S


@pytest.mark.slow
async def test_a_killed_server_that_patroni_restarts_is_a_recovery(run: Any, store: Path) -> None:
    outcome = await run(drill(20, "at: 1s, fault: process_kill, on: one-standby"))
    (record,) = load_run(store)[0].faults
    assert record.ending == Ending.RECOVERED
    effects = next(one for one in outcome.document.findings if one["name"] == "fault_effects")
    assert effects["verdict"] == "pass"
    assert f"held for {held_s(record):.1f} s" in effects["summary"]


@pytest.mark.slow
async def test_a_paused_replay_does_not_hold_up_a_promotion(run: Any, store: Path, cluster: Cluster) -> None:
    primary = (await cluster.view()).primary
    standbys = [node.name for node in cluster.spec.nodes if node.name != primary]
    pauses = (f"at: 1s, fault: replay_pause, on: {standby}" for standby in standbys)
    await run(drill(30, *pauses, "at: 6s, fault: host_power_off, on: primary"))
    ended = [record for record in load_run(store)[0].faults if record.ending]
    assert {record.ending for record in ended} == {Ending.RECOVERED}
    assert any("promot" in record.ending_evidence for record in ended)
