"""A real consumer on one real server whose slot survives a crash, or is invalidated."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.postgres.workloads.cdc.checker import ChangeStream
from outlast._internal.results.checkers.base import Verdict, run_checker

pytestmark = pytest.mark.lab

SERVER = (
    "nodes=1",
    "sync=off",
    "postgresql.parameters={wal_level: logical, wal_keep_size: 0, max_slot_wal_keep_size: 16MB}",
)
CRASH = """
workload: {cdc: {clients: 2, rate: 50/s, restart_s: 0}}
timeline: [{at: 1s, fault: process_kill, on: primary, heal: 0.1s}]
duration: 3s
"""
BURST_WHILE_AWAY = """
workload: {cdc: {clients: 2, rate: 50/s, restart_s: 60}}
timeline: [{at: 1s, fault: net_reset, on: primary}, {at: 3s, fault: wal_burst, on: primary}]
duration: 10s
"""


@pytest.mark.parametrize("subscriber", [0, pytest.param(1, marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("drill", "verdict", "causes"),
    [
        pytest.param(CRASH, Verdict.PASS, [], id="crash"),
        pytest.param(
            BURST_WHILE_AWAY, Verdict.FAIL, ["slot-invalidated"], id="burst", marks=pytest.mark.slow
        ),
    ],
)
async def test_the_stream_is_judged_and_no_slot_stays(
    run: Any, drill: str, verdict: Verdict, causes: list[str], subscriber: int
) -> None:
    drill = drill.replace("clients:", f"subscriber: {subscriber}, clients:")
    async with lifecycle.temporary(load_cluster("streaming", SERVER), "cdc", print, keep=False) as up:
        history = (await run(drill, on=up.cluster)).history
        assert await rows(up.cluster, "pg-node-1", "SELECT slot_name FROM pg_replication_slots") == []
    finding = run_checker(ChangeStream(), history, 60)
    assert finding.verdict is verdict, finding.summary
    assert [piece.details["cause"] for piece in finding.evidence] == causes
