"""Who may be promoted, who leads, and what a commit waits for, without a running server."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from waiting import for_s, until_async

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, OperatedByHand, Role
from outlast._internal.lab.interfaces.registry import system as registered_system
from outlast._internal.systems.streaming import settings
from outlast._internal.systems.streaming.cluster import StreamingCluster
from outlast._internal.systems.streaming.leadership import Leadership, Record
from outlast._internal.systems.streaming.operator import trouble
from outlast._internal.systems.streaming.promotion import (
    Held,
    choose,
    needs_catch_up,
    synchronous_standby_names,
)


def test_the_top_candidate_catches_up_from_a_standby_that_is_ahead() -> None:
    held = {"a": Held(1, 10), "b": Held(1, 20), "reader": Held(1, 20)}
    assert needs_catch_up(held, {"a": 90, "b": 80}) == ("a", "b")
    assert needs_catch_up(held, {"a": 80, "b": 80}) is None
    assert needs_catch_up(held, {"silent": 90, "b": 80}) is None
    assert needs_catch_up({}, {"a": 1}) is None


def test_priority_0_is_never_a_candidate() -> None:
    nodes = "nodes=[{name: a, role: primary}, {name: b, priority: 0}, {name: c}, {name: d, priority: 5}]"
    assert list(settings.candidates(load_cluster("streaming", [nodes]), "a")) == ["d", "c"]


def test_the_most_advanced_standby_is_promoted_and_priority_breaks_ties() -> None:
    held = {"a": Held(1, 10), "b": Held(1, 20), "c": Held(1, 20)}
    assert choose(held, ("a", "b"), ("a", "b", "c"), None) == "b"
    assert choose(held, (), ("c", "b", "a"), None) == "c"


def test_a_standby_that_may_hold_acknowledged_writes_must_answer() -> None:
    with pytest.raises(ClusterError, match="cannot reach b, which may have committed writes"):
        choose({"a": Held(1, 99)}, ("a", "b"), ("a", "b"), None)
    assert choose({"a": Held(1, 99)}, (), ("a", "b"), None) == "a"


def test_a_standby_that_lacks_acknowledged_writes_is_not_promoted_even_when_named() -> None:
    held = {"a": Held(1, 10), "b": Held(1, 20)}
    with pytest.raises(ClusterError, match="a is missing committed writes: it is 10 bytes"):
        choose(held, ("a", "b"), ("a", "b"), "a")
    assert choose(held, (), ("a", "b"), "a") == "a"


def test_a_newer_timeline_beats_a_higher_position_on_an_older_one() -> None:
    assert choose({"a": Held(2, 10), "b": Held(1, 20)}, ("a", "b"), ("a", "b"), None) == "a"


def test_promotion_fails_if_no_suitable_standby_responds() -> None:
    with pytest.raises(ClusterError, match="no standby to promote"):
        choose({}, (), ("a",), None)
    with pytest.raises(ClusterError, match="x is unreachable"):
        choose({"a": Held(1, 1)}, (), ("a",), "x")


@pytest.mark.parametrize(
    ("sync", "setting"),
    [
        ("off", ""),
        ("on", 'FIRST 1 ("pg-node-2", "pg-node-3")'),
        ("strict", 'FIRST 1 ("pg-node-2", "pg-node-3")'),
        ("quorum", 'ANY 1 ("pg-node-2", "pg-node-3")'),
    ],
)
def test_sync_modes_map_to_synchronous_standby_names(sync: str, setting: str) -> None:
    spec = ClusterSpec(system="streaming", sync=sync)
    names = settings.eligible(spec, "pg-node-1")
    assert synchronous_standby_names(sync, names) == setting
    assert synchronous_standby_names(sync, ()) == ""


def test_commits_never_wait_for_a_node_that_only_serves_reads() -> None:
    nodes = ["a", "b", {"name": "c", "role": "read-only"}]
    spec = ClusterSpec(system="streaming", nodes=nodes)
    assert settings.eligible(spec, "a") == ("b",)


def test_the_leadership_record_round_trips(tmp_path: Path) -> None:
    leadership = Leadership(tmp_path)
    with pytest.raises(HostError, match="cannot read the current primary"):
        leadership.read()
    leadership.write(Record("a", 3, ("b", "c")))
    assert leadership.read() == Record("a", 3, ("b", "c"))


async def _two_at_once(folder: Path) -> list[str]:
    seen: list[str] = []

    async def act(name: str) -> None:
        async with Leadership(folder).held():
            seen.append(f"{name} begins")
            await until_async(for_s(0.05), "the end of the act")
            seen.append(f"{name} ends")

    await asyncio.gather(act("one"), act("two"))
    return seen


def test_two_operators_do_not_act_at_once(tmp_path: Path) -> None:
    seen = asyncio.run(_two_at_once(tmp_path))
    assert [line.split()[1] for line in seen] == ["begins", "ends", "begins", "ends"]
    assert seen[0].split()[0] == seen[1].split()[0]


def _node(name: str, role: Role, state: str, lsn: int | None = 1) -> NodeView:
    return NodeView(name, role, "", 0, None, state, True, lsn=lsn)


@pytest.mark.parametrize(
    ("primary", "nodes", "sign"),
    [
        ("a", [_node("b", Role.STANDBY, "streaming"), _node("c", Role.STANDBY, "running")], ""),
        ("a", [_node("b", Role.STANDBY, "running")], "no standby is streaming from a"),
        ("a", [_node("b", Role.STANDBY, "unreachable", None)], ""),  # the standbys are lost, not the primary
        (None, [_node("b", Role.STANDBY, "running")], "a is not accepting writes"),
        ("b", [], "a is not accepting writes"),
    ],
)
def test_a_lost_primary_is_detected_from_the_cluster_view(
    primary: str | None, nodes: list[NodeView], sign: str
) -> None:
    assert trouble(ClusterView(False, primary, tuple(nodes)), "a") == sign


def test_a_cluster_without_a_manager_needs_an_operator() -> None:
    assert issubclass(StreamingCluster, OperatedByHand)
    spec = load_cluster("streaming", ["profile=fast"])
    assert settings.outage_model(spec).outage_s == 10
    assert "failed probes, 1 s apart" in settings.outage_model(spec).reason


@pytest.mark.parametrize("system", ["streaming", "pgpool", "etcd"])
def test_a_watchdog_is_refused_for_systems_that_cannot_use_one(system: str) -> None:
    spec = load_cluster(system, ["watchdog=on"])
    assert "watchdog=off" in str(registered_system(system).illegal(spec))


@pytest.mark.parametrize("name", ["streaming", "pgpool", "pg_auto_failover"])
def test_standby_names_that_would_be_overwritten_are_refused(name: str) -> None:
    spec = load_cluster(name, ["postgresql.parameters.synchronous_standby_names=db2"])
    assert "use sync and sync_standbys" in str(registered_system(name).illegal(spec))
