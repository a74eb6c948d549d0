"""``chaos`` from the command line: the seed decides the plan, every fault is healed, and a log is written."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.run.plan import make_plan
from outlast._internal.experiments.campaigns.chaos import chaos_drill


@pytest.mark.slow
@pytest.mark.timeout(240)
def test_the_seed_decides_the_plan_and_every_fault_is_healed(tmp_path: Path) -> None:
    words = ("chaos", "random-node", "--duration", "24", "--seed", "7", "--profile", "fast")
    ran = outlast(*words, "--log", str(tmp_path), "--json", timeout_s=200)
    document = ran.json
    planned = make_plan(chaos_drill("random-node", 24, 7, load_cluster("patroni-3dcs")))
    assert planned
    assert document["plan"] == [step.to_document() for step in planned]
    assert document["verdict"] == "pass", (ran.err, document["drills"][0]["checks"])
    faults = document["drills"][0]["faults"]
    assert all(one["effective"] and one["healed_s"] is not None for one in faults)
    (log,) = tmp_path.glob("chaos_test_*.log")
    assert "plan: 3 s" in log.read_text()
    assert outlast("ls", "labs", "--json").json == {"labs": []}


def test_a_scenario_that_does_not_exist_is_bad_usage() -> None:
    done = outlast("chaos", "earthquake")
    assert (done.code, done.out) == (64, "")
    assert "earthquake" in done.err


@pytest.mark.slow
@pytest.mark.timeout(200)
@pytest.mark.parametrize("system", ["raftlog", "etcd"])
def test_a_system_without_sql_gets_a_suitable_workload_and_faults(system: str, tmp_path: Path) -> None:
    words = ("chaos", "--system", system, "--duration", "30", "--seed", "7", "--log", str(tmp_path), "--json")
    ran = outlast(*words, timeout_s=180)
    assert ran.json["verdict"] == "pass", (ran.err, ran.json["drills"][0]["checks"])
    (run,) = ran.json["drills"]
    assert run["acked"] > 1000
    assert run["acked_lost"] == 0
    assert all(one["effective"] for one in run["faults"])


def test_a_scenario_that_does_not_apply_to_the_system_is_rejected() -> None:
    done = outlast("chaos", "etcd-failure", "--system", "raftlog", "--duration", "30")
    assert (done.code, done.out) == (64, "")
    assert "none of this scenario's faults apply to this raftlog configuration" in done.err
