"""A schedule shrinks to the planted fault, whatever else it contained."""

from __future__ import annotations

import itertools
import random
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from reports import run_of

from outlast._internal.base.config import TimelineEntry, load_cluster, load_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.experiments.campaigns.chaos import chaos_drill
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.campaigns.shrink import (
    Kept,
    Repeats,
    Reproducer,
    Shrinker,
    all_faults,
    reductions,
    smallest,
    with_faults,
)
from outlast._internal.frontends.cli.experiments.shrink import _blamed
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult

CLUSTER = load_cluster("patroni-3dcs", ["sync=off", "profile=fast"])
CHAOS = chaos_drill("all", 400, 3, CLUSTER)


@pytest.mark.parametrize("culprits", [{7}, {0, 29}, {3, 4, 17}, set()])
async def test_a_schedule_shrinks_to_the_faults_that_fail_together(culprits: set[int]) -> None:
    asked: list[Kept] = []

    async def fails(kept: Kept) -> bool:
        asked.append(kept)
        return culprits <= set(kept)

    assert await smallest(tuple(range(30)), fails) == tuple(sorted(culprits))
    assert len(asked) <= 12 if len(culprits) == 1 else len(asked) < 100


class Planted:
    """An executor that loses writes in nine of ten runs with a certain fault, and sometimes misses a limit."""

    places = 2

    def __init__(self, fault: str) -> None:
        self._fault = fault
        self.runs = 0

    async def run(self, words: Sequence[str]) -> RunEnd:
        self.runs += 1
        rng = random.Random(f"{self.runs}")
        checks = [CheckResult("outage", Verdict.FAIL if rng.random() < 0.3 else Verdict.PASS, "")]
        if rng.random() < 0.9 and any(entry.fault == self._fault for entry in load_drill(words[1]).timeline):
            checks.append(CheckResult("lost_writes", Verdict.FAIL, "lost"))
        return RunEnd(1, run_of("x", "fail", *checks, store=words[1]).to_document())


def shrinker_on(executor: Planted, folder: Path) -> Shrinker:
    blamed = frozenset({"lost_writes"})
    return Shrinker(
        Reproducer(CHAOS, CLUSTER), blamed, itertools.count(), Repeats(2, 3), executor, folder, print
    )


@pytest.mark.parametrize(("is_suspected", "runs_max"), [(True, 12), (False, 60)])
async def test_a_flaky_failure_shrinks_to_its_fault(
    is_suspected: bool, runs_max: int, tmp_path: Path
) -> None:
    faults = [str(entry.fault) for entry in CHAOS.timeline]
    assert len(faults) > 20
    place = next(place for place, fault in enumerate(faults) if place > 1 and faults.count(fault) == 1)
    executor = Planted(faults[place])
    shrinker = shrinker_on(executor, tmp_path)
    case = await shrinker.fewest_faults((place - 1, place) if is_suspected else (0, 1))
    assert case is not None and executor.runs <= runs_max
    assert [entry.fault for entry in case.drill.timeline] == [faults[place]]
    tally = await shrinker.repeat(case, 10)
    assert (tally.runs, tally.failed >= 7) == (10, True)


async def test_load_and_cluster_shrink_to_what_the_failure_needs(tmp_path: Path) -> None:
    class Race(Planted):
        async def run(self, words: Sequence[str]) -> RunEnd:
            drill = load_drill(words[1])
            if len(load_cluster(str(drill.cluster.preset), needs=drill.cluster).nodes) < 3:
                return RunEnd(64, {"error": {"message": "it needs three nodes"}})
            fails = drill.workload["append"].clients.follow > 1 and float(drill.timeline[0].heal) > 8
            check = CheckResult("lost_writes", Verdict.FAIL if fails else Verdict.PASS, "")
            return RunEnd(fails, run_of("x", check.verdict, check).to_document())

    whole = Reproducer(load_drill("manager-kill"), load_cluster("patroni", ["nodes=5"]))
    case = await shrinker_on(Race(""), tmp_path).reduce(whole)
    load = case.drill.workload["append"]
    assert (load.rate_per_s, load.clients.follow, len(case.cluster.nodes), case.drill.timeline[0].heal) == (
        20,
        2,
        3,
        11,
    )


async def test_a_fault_keeps_only_the_targets_and_parameters_that_matter(tmp_path: Path) -> None:
    class SlowQuorum(Planted):
        async def run(self, words: Sequence[str]) -> RunEnd:
            [entry] = load_drill(words[1]).timeline
            fails = entry.on in ("dcs-all", "dcs-majority") and "delay_ms" in entry.params
            check = CheckResult("lost_writes", Verdict.FAIL if fails else Verdict.PASS, "")
            return RunEnd(fails, run_of("x", check.verdict, check).to_document())

    needed = TimelineEntry(at_s=3, fault="net_delay", on="dcs-majority", heal=2, params={"delay_ms": 900})
    entry = replace(needed, on="dcs-all", every_s=10, params={"delay_ms": 900, "peers": "nodes"})
    whole = Reproducer(replace(CHAOS, timeline=(entry,)), CLUSTER)
    assert (await shrinker_on(SlowQuorum(""), tmp_path).reduce(whole)).drill.timeline == (needed,)


def test_runs_with_fewer_nodes_do_not_fight_over_ports(tmp_path: Path) -> None:
    whole = Reproducer(load_drill("manager-kill"), CLUSTER)
    case = dict(reductions(whole))["one node fewer"](whole)
    (tmp_path / "case.yaml").write_text(case.text())
    needs = load_drill(tmp_path / "case.yaml").cluster
    cluster = load_cluster(str(needs.preset), needs=needs)
    assert (len(cluster.nodes), set(cluster.ports_if_free)) == (2, set(cluster.ports))


def test_a_schedule_without_some_faults_takes_less_time_and_keeps_its_order() -> None:
    assert with_faults(CHAOS, all_faults(CHAOS)) == CHAOS
    part = with_faults(CHAOS, (2, 9, 20))
    assert [entry.fault for entry in part.timeline] == [CHAOS.timeline[place].fault for place in (2, 9, 20)]
    times = [entry.at_s for entry in part.timeline]
    assert times == sorted(times) and times[0] >= 3 and part.duration_s < 100
    assert part.duration_s - times[-1] == pytest.approx(CHAOS.duration_s - CHAOS.timeline[-1].at_s)
    assert with_faults(CHAOS, ()).timeline == ()


@pytest.mark.parametrize("sets", [["profile=fast"], ["dataset=null", "ports={}"]])
def test_a_written_drill_includes_its_cluster(sets: list[str], tmp_path: Path) -> None:
    from outlast._internal.base.config import preset_names
    from outlast._internal.base.config.writing import written_drill

    for preset in preset_names():
        cluster = load_cluster(preset, sets)
        file = tmp_path / f"{preset}.yaml"
        file.write_text(written_drill(CHAOS, cluster))
        drill = load_drill(str(file))
        assert replace(drill, cluster=CHAOS.cluster) == CHAOS
        assert drill.cluster.preset is not None
        again = load_cluster(drill.cluster.preset, needs=drill.cluster)
        assert replace(again, name=cluster.name) == cluster


def test_an_unwanted_change_of_leader_can_be_shrunk_and_a_missing_one_cannot() -> None:
    def run(limit: int) -> Mock:
        finding = {"name": "leader_changes", "verdict": "fail", "limit": limit}
        return Mock(findings=[finding], drill={"timeline": [{}]})

    assert _blamed(run(0), Path("run")) == run(0).findings
    with pytest.raises(ConfigError, match="no failover happened"):
        _blamed(run(1), Path("run"))
