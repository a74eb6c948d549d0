"""With ``heal: never`` the remaining nodes are judged, and what cannot be judged is refused."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from histories import Story, content, fault, seen, steady

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.lab.clusters.health import remaining
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.durability.replicas_equal import ReplicasEqual
from outlast._internal.results.checkers.fault_effects import FaultEffects
from outlast._internal.results.history.history import History, NodeContent


@pytest.mark.parametrize(
    ("step", "checks", "message"),
    [
        ("fault: host_restart, on: primary", "", "is a one-time fault"),
        ("fault: backend_terminate, on: primary", "", "is a one-time fault"),
        ("fault: host_power_off, on: primary", "rejoin_s: 5", "no fault is ever healed"),
        ("fault: host_power_off, on: majority", "writable_again_s: 5", "no fault is ever healed"),
    ],
)
def test_what_cannot_be_honoured_is_refused(tmp_path: Path, step: str, checks: str, message: str) -> None:
    file = tmp_path / "drill.yaml"
    file.write_text(f"workload: append\ntimeline: [{{at: 1s, {step}, heal: never}}]\nchecks: {{{checks}}}\n")
    with pytest.raises(ConfigError, match=message):
        plan_drill(load_drill(str(file)), load_cluster("patroni"))


def without_n3(*contents: NodeContent, permanent: bool = True) -> History:
    """Return a run whose fault on n3 was not healed, and whose final read found these contents."""
    nodes = {"n3", *(one.node for one in contents)}
    return Story(
        steady(0, 10),
        faults=[replace(fault(1, target="n3"), permanent=permanent)],
        observations=[seen(0, node, "standby", 1) for node in nodes],
        contents=contents,
    ).history()


def test_only_a_fault_that_was_meant_to_stay_excuses_its_target() -> None:
    for permanent, effects, equal in (
        (True, Verdict.PASS, Verdict.PASS),
        (False, Verdict.INVALID, Verdict.FAIL),
    ):
        history = without_n3(content("n1"), content("n2"), permanent=permanent)
        assert FaultEffects(1).check(history, 0).verdict is effects
        assert ReplicasEqual().check(history, 0).verdict is equal


@pytest.mark.parametrize("other", ["n2", "n3"])
def test_any_node_that_was_read_must_still_be_equal(other: str) -> None:
    history = without_n3(content("n1"), content(other, table_hash="bb"))
    assert ReplicasEqual().check(history, 0).verdict is Verdict.FAIL


def test_one_remaining_node_cannot_be_compared() -> None:
    assert ReplicasEqual().check(without_n3(content("n1")), 0).verdict is Verdict.UNKNOWN


def node(name: str, role: Role, *, healthy: bool = True, assigned: str | None = None) -> NodeView:
    return NodeView(name, role, "", 0, None, "running" if healthy else "unreachable", healthy, assigned)


@pytest.mark.parametrize(
    ("other", "primary", "missing"),
    [
        (node("n3", Role.STANDBY), "n2", ""),
        (node("n3", Role.STANDBY), None, "no node accepts writes"),
        (node("n3", Role.STANDBY, healthy=False), "n2", "n3 is unhealthy (reported state: unreachable)"),
        (node("n3", Role.STANDBY, assigned="down"), "n2", "the load balancer has marked n3 as down"),
        (node("n3", Role.PRIMARY), "n2", "several nodes accept writes: n2, n3"),
    ],
)
def test_the_remaining_nodes_must_be_healthy_and_have_one_primary(
    other: NodeView, primary: str | None, missing: str
) -> None:
    view = ClusterView(False, primary, (node("n1", Role.PRIMARY), node("n2", Role.PRIMARY), other), "n1")
    assert remaining(view, {"n1"}).missing == missing
