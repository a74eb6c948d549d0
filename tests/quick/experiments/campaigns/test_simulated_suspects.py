"""How the findings of a simulation become suspects, and how those read."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from program import outlast_in_process

from outlast._internal.base.config import load_cluster
from outlast._internal.experiments.simulated.batch import ShapeTally, simulation
from outlast._internal.experiments.simulated.effects import scenario_sentence
from outlast._internal.experiments.simulated.findings import ScenarioShape, suspect_drill
from outlast._internal.experiments.simulated.grouping import grouped
from outlast._internal.experiments.simulated.scenarios import RandomScenario, ScenarioSpace, ScenarioStep
from outlast._internal.experiments.simulated.search import SimulatedSearch, SimulatedSearchResult, Suspect
from outlast._internal.experiments.simulated.shrinking import SimulatedFinding
from outlast._internal.lab.interfaces.simulation import SimulatedRun
from outlast._internal.results.history.assessment import FindingKind

SPEC = load_cluster("patroni", ["ports={}", "profile=fast"])
SPACE = ScenarioSpace.without_faults(SPEC)
LOST = FindingKind.LOST_WRITES
RUN = SimulatedRun(
    acked=9,
    acked_lost=1,
    two_writers_s=0.0,
    outage_s=1.0,
    leader_changes=1,
    has_primary=True,
    not_rejoined=(),
    leaderless_s=0.0,
    events=(),
)
SWITCHOVER, FAILOVER = (ScenarioStep(name, "primary", {}) for name in ("switchover", "failover"))


def hit(name: str, on: str = "primary", lasts_s: float = 30, **params: str) -> ScenarioStep:
    return ScenarioStep(name, on, params, lasts_s=lasts_s)


def cut(kind: str, on: str = "primary") -> ScenarioStep:
    return hit("net_partition", on, kind=kind)


KILLED, HUNG = (hit(name, process="manager") for name in ("process_kill", "process_pause"))
OFF = hit("host_power_off", "pg-node-2")


def tally(steps: Sequence[ScenarioStep], times: int = 1, shown: int = 10) -> ShapeTally:
    scenario = RandomScenario(tuple(steps), 2.0, pinned=True)
    finding = SimulatedFinding(LOST, scenario, 1, RUN, shown, tried=10)
    return ShapeTally(ScenarioShape.of(SPACE, LOST, scenario), finding, times)


@pytest.mark.parametrize(
    ("steps", "sentence"),
    [
        (
            [hit("net_partition", lasts_s=56, kind="two-way", peers="nodes")],
            "The primary is cut off from the other nodes for 56 s",
        ),
        (
            [hit("host_frozen", "pg-node-3", 70.7), ScenarioStep("restart", "primary", {})],
            "Standby pg-node-3 freezes for 71 s, then an operator restarts the primary",
        ),
        (
            [replace(SWITCHOVER, params={"to": "pg-node-2"}), OFF, cut("dcs-only", "pg-node-1")],
            "An operator requests a switchover to pg-node-2, then node pg-node-2 loses power for 30 s, "
            "then the original primary is cut off from the DCS for 30 s",
        ),
        ([hit("disk_melt", "one-standby", how="{x}")], "A standby gets disk_melt ({x}) for 30 s"),
    ],
)
def test_a_title_is_a_plain_sentence(steps: list[ScenarioStep], sentence: str) -> None:
    assert scenario_sentence(SPACE, tuple(steps), 200) == sentence


def test_a_long_title_loses_its_times_and_then_whole_steps() -> None:
    steps = (OFF, KILLED)
    assert scenario_sentence(SPACE, steps, 80) == (
        "Standby pg-node-2 loses power, then the cluster manager on the primary is killed"
    )
    assert scenario_sentence(SPACE, steps, 60) == "Standby pg-node-2 loses power, then 1 more step follows"


def test_scenario_sentences_contain_no_raw_fault_or_target_names() -> None:
    with simulation(load_cluster("patroni-3dcs", ["ports={}"])) as (_simulator, space):
        steps = [step for choice in space.choices for step in choice]
    sentences = {scenario_sentence(space, (step,), 200) for step in steps}
    assert len(sentences) > 50
    assert [
        text for text in sentences if any(raw in text for raw in ("_", "(", " gets ", "-standby", "dcs-"))
    ] == []


@pytest.mark.parametrize(
    ("first", "second", "groups"),
    [
        ([KILLED], [HUNG], 1),
        ([OFF, SWITCHOVER], [cut("isolate", "one-standby"), SWITCHOVER], 1),
        ([KILLED, cut("replication-only")], [cut("replication-only"), HUNG], 1),
        ([KILLED], [OFF, HUNG], 1),
        (
            [KILLED, OFF, cut("dcs-only", "pg-node-3")],
            [cut("dcs-only"), OFF, replace(HUNG, on="pg-node-3")],
            1,
        ),
        ([KILLED, OFF], [KILLED, cut("dcs-only", "pg-node-2")], 2),
        ([OFF, FAILOVER], [OFF, SWITCHOVER], 2),
        ([OFF, SWITCHOVER], [SWITCHOVER, OFF], 2),
        ([OFF, SWITCHOVER], [cut("replication-only", "pg-node-2"), SWITCHOVER], 2),
        ([cut("isolate")], [OFF, hit("host_power_off")], 2),
        ([KILLED, OFF], [cut("dcs-only"), OFF, cut("isolate", "pg-node-3")], 2),
        ([hit("disk_melt")], [hit("disk_rust")], 2),
    ],
)
def test_findings_are_one_suspect_only_if_their_faults_do_the_same(
    first: list[ScenarioStep], second: list[ScenarioStep], groups: int
) -> None:
    found = grouped(SPACE, [tally(first, times=500), tally(second)])
    assert (len(found), sum(group.times for group in found)) == (groups, 501)


def test_the_most_reproducible_and_then_the_shortest_scenario_stands_for_a_suspect() -> None:
    best = tally([hit("process_stop", lasts_s=20, process="manager")])
    (group,) = grouped(SPACE, [tally([replace(KILLED, lasts_s=5)], times=90, shown=4), tally([HUNG]), best])
    assert (group.shapes[0], group.times) == (best, 92)


def test_a_suspect_that_few_seeds_show_comes_after_the_others() -> None:
    flaky, sure = tally([KILLED], times=90, shown=1), tally([OFF, SWITCHOVER])
    assert [group.shapes[0] for group in grouped(SPACE, [flaky, sure])] == [sure, flaky]


def test_the_terminal_shows_the_first_suspects_of_each_kind_and_counts_the_rest(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    scenario = tally([KILLED]).first.scenario
    suspects = tuple(
        Suspect(
            kind=kind,
            drill=replace(suspect_drill(SPACE, kind, scenario), name=f"suspect-{number}"),
            shape=(),
            seed=1,
            times=1,
            run=RUN,
        )
        for number, kind in enumerate([*[LOST] * 5, FindingKind.NO_REJOIN])
    )
    found = SimulatedSearchResult(
        scenarios=9, seconds=1, version="", warnings=(), not_modelled=(), suspects=suspects, errors=()
    )

    async def run(*_: object) -> None:
        """The result is given."""

    monkeypatch.setattr(SimulatedSearch, "run", run)
    monkeypatch.setattr(SimulatedSearch, "result", lambda _self: found)
    out = outlast_in_process("search", "--simulate", "--out", str(tmp_path)).out
    assert (out.count("suspected  Data loss: The cluster"), out.count("suspected  A node does not")) == (3, 1)
    assert f"2 more not shown (data loss: 2). All drills are in {tmp_path};" in out
    assert (
        len(list(tmp_path.glob("suspect-*.yaml")))
        == len(outlast_in_process("search", "--simulate", "--json").json["suspects"])
        == 6
    )
