"""Mild disturbances of a healthy cluster lose nothing."""

from __future__ import annotations

from typing import Any

import pytest
from verdicts import assert_sound

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Verdict

pytestmark = pytest.mark.lab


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
async def test_a_paused_process_is_verified_as_suspended_and_the_drill_passes(run: Any) -> None:
    text = (
        "workload: {append: {clients: 8, rate: 100/s}}\n"
        "timeline:\n  - {at: 1s, fault: process_pause, on: one-standby, heal: 2s}\n"
        "duration: 6s\n"
    )
    outcome = await run(text)
    assert outcome.verdict is Verdict.PASS, outcome.document.findings
    (record,) = outcome.history.faults
    assert "suspended" in record.evidence
    assert fault("process_pause").name == record.fault
