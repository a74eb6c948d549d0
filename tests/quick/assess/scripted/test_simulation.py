"""The verdict is announced as soon as it is known. The simulation follows it, briefly, and decides nothing."""

import asyncio

import pytest
from scripted_labs import Happening, ScriptedLabs

from outlast._internal.assess import suspects
from outlast._internal.assess.cases import Suspicion
from outlast._internal.assess.report.recovery import recovery_rows
from outlast._internal.assess.report.summary import answer
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.assessment import FindingKind, SimulationEffort

LIST = ["partition", "manager", "blip"]
LOSS = FindingKind.LOST_WRITES


@pytest.fixture
def suggest(monkeypatch):
    """Return a function that makes the simulation propose one drill, and returns the list of simulated clusters."""

    def set_up(kind, heal_s=20):
        simulated = []

        async def propose(spec, *_):
            simulated.append(spec)
            cut = {"at": 2, "fault": "net_partition", "on": "primary", "heal": heal_s}
            document = {"name": "suspect", "timeline": [cut], "duration": heal_s + 10}
            document["workload"] = {"append": {"clients": 2, "rate": 20}}
            failure = FailureMode(drill=stored_drill(document, "suspect"), origin="simulation")
            return suspects.Proposals([(failure, Suspicion(kind))], SimulationEffort(900, 20.0))

        monkeypatch.setattr(suspects, "obstacle", lambda *_: None)
        monkeypatch.setattr(suspects, "propose", propose)
        return simulated

    return set_up


@pytest.mark.parametrize(("lost", "status"), [(0, "suspected"), (4, "confirmed")])
async def test_a_suspected_loss_gets_one_real_run_after_the_verdict(assess, suggest, lost, status):
    suggest(LOSS)
    labs = ScriptedLabs(lambda drill, _spec: Happening(lost=lost if drill.name == "suspect" else 0))
    told = []
    result = await assess(
        labs, simulate=True, on_verdict=lambda so_far: told.append((so_far.verdict, len(labs.runs)))
    )
    assert [drill.name for drill, _ in labs.runs] == [*LIST, "suspect"]
    assert (told, result.verdict, result.simulated_with_fix) == ([("pass", 3)], "pass", False)
    assert [(finding.status, finding.remaining_risk) for finding in result.findings] == [(status, False)]
    assert ("the simulation proposed, it lost committed writes" in answer(result)) is bool(lost)
    assert [row.failure.name for row in recovery_rows(result)] == LIST


async def test_a_resumed_assessment_keeps_the_simulation_and_the_run_of_its_suspect(assess, suggest):
    simulated = suggest(LOSS)
    labs = ScriptedLabs(lambda drill, _spec: Happening(lost=4 if drill.name == "suspect" else 0))
    first = await assess(labs, simulate=True)
    resumed = await assess(labs, simulate=True)
    assert (len(simulated), len(labs.runs)) == (1, 4)
    assert (resumed.findings, resumed.simulated) == (first.findings, first.simulated)


@pytest.mark.parametrize(("kind", "heal_s"), [(FindingKind.NO_FAILOVER, 20), (LOSS, 120)])
async def test_a_suspect_that_is_harmless_or_long_is_only_reported(assess, suggest, kind, heal_s):
    suggest(kind, heal_s)
    labs = ScriptedLabs(lambda *_: Happening())
    result = await assess(labs, simulate=True)
    (finding,) = result.findings
    assert (result.verdict, result.ended, len(labs.runs)) == ("pass", "complete", 3)
    assert (finding.status, finding.runs) == ("suspected", 0) and finding.drill_file in finding.replay


async def test_a_failure_is_announced_at_once_and_its_fix_is_simulated(assess, suggest):
    simulated = suggest(LOSS)
    labs = ScriptedLabs(
        lambda drill, spec: Happening(lost=int(drill.name == "partition" and spec.sync == "off"))
    )
    told = []
    result = await assess(
        labs, simulate=True, on_verdict=lambda so_far: told.append((so_far.verdict, len(so_far.tested)))
    )
    assert told == [("fail", 1)]
    assert [spec.sync for spec in simulated] == ["on"] and result.simulated_with_fix
    assert [spec.sync for drill, spec in labs.runs if drill.name == "suspect"] == ["on"]
    assert [finding.status for finding in result.findings] == ["confirmed", "suspected"]


async def test_interrupting_the_simulation_keeps_the_verdict(assess, suggest):
    suggest(LOSS)
    labs = ScriptedLabs(lambda drill, _spec: None if drill.name == "suspect" else Happening())
    task = asyncio.ensure_future(assess(labs, simulate=True))
    await labs.hanging.wait()
    task.cancel()
    result = await task
    assert (result.verdict, result.ended, labs.stopped) == ("pass", "complete", 1)


@pytest.mark.parametrize(("places", "statuses"), [(4, ["suspected"]), (1, [])])
async def test_without_a_budget_it_uses_only_idle_time(assess, suggest, places, statuses):
    suggest(LOSS)
    labs = ScriptedLabs(lambda *_: Happening(), places=places)
    result = await assess(labs, simulate=True, may_run_over=True)
    assert (result.verdict, len(labs.runs)) == ("pass", 3)
    assert [finding.status for finding in result.findings] == statuses
    assert any("give a --budget" in item.reason for item in result.not_tested) is not bool(statuses)
