"""The search of a simulation, on a model with planted defects. The real model is in tests/nightly."""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import DrillSpec, TimelineEntry, load_cluster
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.simulated import search
from outlast._internal.experiments.simulated.batch import BATCH_JSON, RESULT_JSON, ScenarioError, run_batch
from outlast._internal.experiments.simulated.findings import findings, suspect_drill
from outlast._internal.experiments.simulated.scenarios import RandomScenario, ScenarioSpace, ScenarioStep
from outlast._internal.experiments.simulated.search import (
    SearchLimits,
    SimulatedSearch,
    SimulatedSearchResult,
)
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.simulation import SimulatedRun, SimulationError
from outlast._internal.results.history.assessment import FindingKind

SPEC = load_cluster("patroni", ["ports={}", "profile=fast"])
HEALTHY = SimulatedRun(
    acked=100,
    acked_lost=0,
    two_writers_s=0.0,
    outage_s=1.0,
    leader_changes=0,
    has_primary=True,
    not_rejoined=(),
    leaderless_s=0.0,
    events=(),
)
FAULTS = (
    TimelineEntry(at_s=0, fault="host_power_off", on="primary"),
    TimelineEntry(at_s=0, fault="net_partition", on="primary"),
    TimelineEntry(at_s=0, fault="process_kill", on="primary", params={"process": "manager"}),
    TimelineEntry(at_s=0, fault="dcs_pause", on="dcs-all"),
    TimelineEntry(at_s=0, action="switchover"),
)
SPACE = ScenarioSpace.of(SPEC, FAULTS)
COMMON = ("net_partition on primary",)
RARE = ("process_kill (manager) on primary", "host_power_off on standby")


@dataclass
class PlantedSimulator:
    """Loses writes after a long partition of the primary, and after a rare pair of faults unless the load is heavy."""

    broken_seed: int | None = None
    runs: int = 0
    version, faults, not_modelled, warnings = "Planted 1", FAULTS, ("disks",), ()

    def run(self, drill: DrillSpec, seed: int, *, log: bool = False) -> SimulatedRun:
        self.runs += 1
        if seed == self.broken_seed:
            raise SimulationError("the adapter broke")
        on_primary = [entry for entry in drill.timeline if entry.on in ("primary", "pg-node-1")]
        common = any(entry.fault == "net_partition" and float(entry.heal) > 20 for entry in on_primary)
        pair = any(
            (first.fault, second.fault) == ("process_kill", "host_power_off") and first.at_s < second.at_s
            for first in on_primary
            for second in drill.timeline
            if second not in on_primary
        )
        is_light = drill.workloads()[0].rate_per_s == 2
        return replace(
            HEALTHY, acked_lost=int(common or (pair and (is_light or random.Random(seed).random() < 0.3)))
        )


@dataclass
class InProcess:
    """An executor whose batches end out of order, and which hangs after ``ends`` of them."""

    places: int
    ends: int = 1000

    async def run(self, words: Sequence[str]) -> RunEnd:
        self.ends -= 1
        if self.ends < 0:
            await asyncio.Event().wait()
        batch = BATCH_JSON.validate_json(Path(words[-1]).read_bytes())
        for _ in range(self.ends % 3):
            await asyncio.create_task(asyncio.Queue[None]().join())  # lets the others run
        return RunEnd(0, RESULT_JSON.dump_python(run_batch(batch), mode="json"))


@pytest.fixture
def planted(monkeypatch: pytest.MonkeyPatch) -> PlantedSimulator:
    simulator, kind = PlantedSimulator(), type(system("patroni"))
    monkeypatch.setattr(kind, "simulation_obstacle", lambda _self, _spec: None)
    monkeypatch.setattr(kind, "simulator", lambda _self, _spec: contextlib.nullcontext(simulator))
    return simulator


def searched(scenarios: int, places: int = 1, *, keep_going: bool = True) -> SimulatedSearchResult:
    hunt = SimulatedSearch(SPEC, InProcess(places), 1)
    asyncio.run(hunt.run(SearchLimits(scenarios=scenarios, keep_going=keep_going)))
    return replace(hunt.result(), seconds=0.0)


def test_a_common_finding_hides_no_rare_one_and_both_are_shrunk_cheaply(planted: PlantedSimulator) -> None:
    found = searched(1000)
    common, rare = found.suspects
    assert (found.scenarios, common.shape, rare.shape) == (1000, COMMON, RARE)
    assert common.times > 5 * rare.times
    assert 20 < float(common.drill.timeline[0].heal) < 35
    assert (rare.drill.workloads()[0].rate_per_s, rare.shown, rare.tried) == (2, 10, 10)
    assert all(entry.at_s.is_integer() for entry in rare.drill.timeline)
    assert planted.runs < 1600


@pytest.mark.parametrize("keep_going", [True, False])
def test_results_do_not_depend_on_how_seeds_are_split(
    planted: PlantedSimulator, monkeypatch: pytest.MonkeyPatch, keep_going: bool
) -> None:
    planted.broken_seed = random.Random(1).getrandbits(32) + 149
    whole = searched(300, keep_going=keep_going)
    assert whole.suspects
    assert whole.scenarios == (300 if keep_going else 150)
    monkeypatch.setattr(search, "BATCH_SIZES", (3, 70))
    assert searched(300, places=3, keep_going=keep_going) == whole


def test_an_error_of_the_simulation_is_reported_with_its_seed(planted: PlantedSimulator) -> None:
    planted.broken_seed = searched(50).suspects[0].seed + 1  # shrinking that suspect tries this seed too
    drawn, shrunk = searched(50).errors
    assert drawn == ScenarioError(planted.broken_seed, "the adapter broke")
    assert (shrunk.seed, "net_partition" in shrunk.drill) == (planted.broken_seed, True)
    done = outlast_in_process("search", "--simulate", "--replay", str(planted.broken_seed))
    assert done.code == 70
    assert f"seed {planted.broken_seed}: the adapter broke" in done.err


@pytest.mark.usefixtures("planted")
def test_a_cancelled_search_keeps_what_it_has_found() -> None:
    async def cancelled() -> SimulatedSearchResult:
        hunt = SimulatedSearch(SPEC, InProcess(1, ends=1), 1, lambda _text: task.cancel())
        task = asyncio.create_task(hunt.run(SearchLimits()))
        await asyncio.wait([task])
        return hunt.result()

    found = asyncio.run(cancelled())
    assert (found.scenarios, found.suspects[0].shape, found.suspects[0].tried) == (100, COMMON, 0)


def test_a_role_is_a_target_only_while_it_is_certain() -> None:
    for scenario in map(SPACE.draw, range(500)):
        assert 1 <= len(scenario.steps) <= 4
        for place, step in enumerate(scenario.steps[1:], 1):
            assert "standby" not in step.on
            assert step.on != "primary" or {SPACE.role(other) for other in scenario.steps[:place]} == {
                "standby"
            }


def off(on: str, lasts_s: float, at_s: float = 2.0) -> ScenarioStep:
    return ScenarioStep("host_power_off", on, {}, at_s, lasts_s)


@pytest.mark.parametrize(
    ("steps", "outage_s", "kinds"),
    [
        ([off("primary", 50)], 23, ()),
        ([off("primary", 50)], 51, (FindingKind.NO_FAILOVER,)),
        (
            [off("pg-node-2", 50), ScenarioStep("switchover", "primary", {}, 5)],
            45,
            (FindingKind.NO_FAILOVER,),
        ),
        ([off("primary", 50), off("pg-node-2", 50, 5)], 60, ()),
        ([ScenarioStep("dcs_pause", "dcs-all", {}, 2, 50)], 60, ()),
        ([off("primary", 5)], 40, (FindingKind.SLOW_RECOVERY,)),
    ],
)
def test_an_outage_is_a_finding_only_if_no_fault_explains_it(
    steps: list[ScenarioStep], outage_s: float, kinds: tuple[FindingKind, ...]
) -> None:
    scenario = RandomScenario(tuple(steps), 2.0, pinned=True)
    assert findings(SPACE, scenario, replace(HEALTHY, outage_s=outage_s)) == kinds
    limit_s = suspect_drill(SPACE, FindingKind.NO_FAILOVER, scenario).checks["outage_s"]
    assert (outage_s > limit_s) is bool(kinds)


def test_a_run_with_a_step_that_had_no_effect_shows_nothing() -> None:
    run = replace(HEALTHY, acked_lost=3, ineffective=("switchover was refused",))
    assert findings(SPACE, SPACE.draw(1), run) == ()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--duration 1m", "--duration: requires --simulate"),
        ("--replay 7", "--replay: requires --simulate"),
        ("--runs 1000000", "--runs: must be at most 100,000"),
        ("--simulate --strategy guided", "--strategy: guided cannot be used with --simulate"),
        ("--simulate --replay 7 --jobs 2", "--jobs: cannot be used with --replay"),
        ("--simulate --replay 7 --seed 2", "--seed: cannot be used with --replay SEED"),
        ("--simulate --set duration=5s", "unknown cluster setting"),
        ("--simulate --out /etc/passwd", "is not a directory"),
        ("--simulate --system streaming", "streaming does not support simulation"),
    ],
)
def test_an_option_that_would_have_no_effect_is_refused(words: str, message: str) -> None:
    done = outlast_in_process("search", *words.split())
    assert (done.code, done.out) == (64, "")
    assert message in done.err


def test_the_primary_need_not_be_the_first_node() -> None:
    spec = load_cluster("patroni", ["ports={}", "nodes=[n1, {name: n2, role: primary}, n3]"])
    space = ScenarioSpace.of(spec, [TimelineEntry(at_s=0, action="switchover")])
    (switchovers,) = space.choices
    assert [step.params.get("to") for step in switchovers] == [None, "n1", "n3"]
    assert [space.role(replace(switchovers[0], on=node)) for node in ("n1", "n2")] == ["standby", "primary"]
