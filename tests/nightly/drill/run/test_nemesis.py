"""The nemesis heals what it injects; when it can't, the run fails and another process still can."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault, Injection
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.checkers.base import Verdict

pytestmark = pytest.mark.lab

DRILL = "\n".join(
    (
        "workload: {append: {clients: 8, rate: 100/s}}",
        "timeline:",
        "  - {at: 1s, fault: replay_pause, on: one-standby, heal: 1s}",
        "duration: 4s",
    )
)


async def test_a_failed_heal_is_reported_invalidates_the_run_and_can_be_retried(
    run: Any, cluster: Cluster
) -> None:
    real = fault("replay_pause")

    class Stuck(type(real)):  # type: ignore[misc]
        async def heal(self, cluster: Cluster, injection: Injection) -> None:
            await real.heal(cluster, injection)  # or the final read waits a minute for this standby
            raise HostError("the wrench slipped")

    def stuck(_name: str) -> Fault:
        made: Fault = Stuck()
        return made

    said: list[str] = []
    outcome = await run(DRILL, injector=stuck, say=said.append)
    assert outcome.verdict is Verdict.INVALID, outcome.document.findings
    assert any("could not be healed: the wrench slipped" in words for words in said)
    effects = next(one for one in outcome.document.findings if one["name"] == "fault_effects")
    assert (effects["verdict"], effects["summary"]) == (
        "invalid",
        "1 of 1 fault could not be healed, so the run proves nothing",
    )
    (left,) = journal.entries(cluster.lab)
    assert left.injection.fault == "replay_pause"
    await real.act(cluster, left.injection)  # in force, as a heal that failed leaves it
    healed, failed = await journal.heal_all(cluster)
    assert (len(healed), failed) == (1, [])
    assert not (await real.effective(cluster, healed[0])).bit


@pytest.mark.slow
async def test_a_step_waits_for_its_target_during_a_failover(run: Any, cluster: Cluster) -> None:
    text = "\n".join(
        (
            "workload: {append: {clients: 8, rate: 100/s}}",
            "timeline:",
            "  - {at: 1s, fault: process_kill, on: primary, heal: 1s}",
            "  - {at: 1.4s, fault: backend_terminate, on: primary}",
            "duration: 25s",
        )
    )
    outcome = await run(text)
    assert [one.effective for one in outcome.history.faults] == [True, True], outcome.history.faults
    assert journal.entries(cluster.lab) == ()
