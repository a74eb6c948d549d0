"""The live page's events are the differences between two snapshots of a lab."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import cast
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Injection
from outlast._internal.frontends.web.lab_snapshot import LabSnapshot, NodeSnapshot, OpenFault, log_entries
from outlast._internal.frontends.web.lab_watch import LabWatch, link_states
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.lab.net.base import Conditions, Rule
from outlast._internal.results.history.live import Live

LAB = LabSnapshot(
    "lab",
    "patroni",
    "fast",
    "on",
    (NodeSnapshot("n1", "primary", timeline=1), NodeSnapshot("n2", "standby", timeline=1)),
    primary="n1",
    lock="n1",
)


def told(before: LabSnapshot, now: LabSnapshot) -> list[str]:
    return [one.text for one in log_entries(before, now)]


def test_node_samples_take_precedence_over_the_managers_last_report() -> None:
    assert LAB.trouble == ""
    assert replace(LAB, missing="n2 lags").trouble == "n2 lags"
    assert LAB.with_node(replace(LAB.nodes[1], role="silent")).trouble == "n2 is unreachable"
    assert LAB.with_node(replace(LAB.nodes[0], role="silent")).trouble == "the cluster has no primary"
    assert "n1 and n2 accept writes" in LAB.with_node(replace(LAB.nodes[1], role="primary")).trouble
    assert LAB.document()["trouble"] == ""


def test_no_change_gives_no_events() -> None:
    assert told(LAB, LAB) == []
    assert told(LabSnapshot("lab", "", "", ""), LAB) == []


def test_a_failover_gives_its_events_in_order() -> None:
    gone = LAB.with_node(replace(LAB.nodes[0], role="silent"))
    assert told(LAB, gone) == ["n1 is unreachable", "the cluster has no primary (the last one was n1)"]
    taken = replace(gone.with_node(NodeSnapshot("n2", "primary", timeline=2)), lock="n2")
    assert told(gone, taken) == ["n2 is now the primary on timeline 2", "n2 acquired the leader lock"]
    back = taken.with_node(NodeSnapshot("n1", "standby", timeline=2))
    assert told(taken, back) == ["n1 is now a standby on timeline 2"]


def test_a_new_primary_is_announced_once_it_is_writable() -> None:
    gone = LAB.with_node(replace(LAB.nodes[0], role="silent"))
    promoted = gone.with_node(NodeSnapshot("n2", "primary", timeline=2, write_obstacle="read-only"))
    assert told(gone, promoted) == [promoted.trouble] == ["n2 is not writable: read-only"]
    assert told(promoted, promoted) == []
    writable = promoted.with_node(NodeSnapshot("n2", "primary", timeline=2))
    assert told(promoted, writable)[0] == "n2 is now the writable primary on timeline 2"


def test_two_writable_nodes_are_reported_as_split_brain() -> None:
    both = LAB.with_node(NodeSnapshot("n2", "primary", timeline=2))
    assert "split brain: n1 and n2 accept writes" in told(LAB, both)
    assert both.primary == "n2"


def test_faults_are_tracked_by_their_journal_entries() -> None:
    one, two = OpenFault("net_delay", ("n1",), "1"), OpenFault("net_delay", ("n1",), "2")
    assert told(LAB, replace(LAB, faults=(one,))) == ["injected net_delay on n1"]
    assert told(replace(LAB, faults=(one,)), replace(LAB, faults=(two,))) == [
        "injected net_delay on n1",
        "healed net_delay on n1",
    ]


def test_the_start_and_the_end_of_a_run_are_events() -> None:
    live = Live("r", "lab", "d", "patroni", "settling", 1)
    begun = replace(LAB, run=live)
    assert told(LAB, begun) == ["d started"]
    ended = replace(LAB, run=replace(live, phase="done", verdict="fail"))
    assert told(begun, ended) == ["d finished with the verdict fail"]


def test_links_are_described_by_their_conditions() -> None:
    def words(**given: float) -> tuple[str, str]:
        (link,) = link_states(Rule(("a",), ("b", "a"), Conditions(**given)))  # type: ignore[arg-type]
        return link.kind, link.words

    assert words(loss_percent=100) == ("cut", "blocked")
    assert words(delay_ms=150) == ("slow", "150 ms delay")
    assert words(rate_kbit=64) == ("slow", "limited to 64 kbit/s")
    assert words(loss_percent=20) == ("lossy", "20% packet loss")


@pytest.mark.parametrize(
    ("other_role", "sync", "trouble"),
    [
        (Role.STANDBY, "quorum", ""),
        (Role.PRIMARY, "quorum", ""),
        (Role.PRIMARY, "async", "split brain: etcd-node-1 and etcd-node-2 accept writes"),
    ],
)
async def test_the_leader_of_a_system_without_postgresql_is_shown_as_its_primary(
    other_role: Role, sync: str, trouble: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    spec = load_cluster("etcd")
    leader = spec.nodes[1].name
    nodes = [
        NodeView(node.name, role, node.address, 2379, None, "running", True, sync=sync)
        for node, role in zip(spec.nodes, (other_role, Role.PRIMARY, Role.STANDBY), strict=True)
    ]
    view = ClusterView(nodes=tuple(nodes), primary=leader, ready=True)
    lab = SimpleNamespace(published={}, hosts={})
    cluster = cast(Cluster, SimpleNamespace(spec=spec, lab=lab, view=AsyncMock(return_value=view)))
    # The poller returns when the members change.
    monkeypatch.setattr(lookup, "attach", lambda *_: SimpleNamespace(spec=load_cluster("streaming"), lab=lab))
    watch = LabWatch("lab", lambda *_: None)
    watch._begin(cluster)
    await watch._poll_members(cluster)
    assert (watch.scene.primary, watch.scene.trouble) == (leader, trouble)


def test_a_late_primary_is_neither_missing_nor_part_of_a_split_brain() -> None:
    late = LAB.with_node(replace(LAB.nodes[0], is_late=True))
    assert told(LAB, late) == []
    replaced = late.with_node(NodeSnapshot("n2", "primary", timeline=2))
    assert told(late, replaced) == ["n2 is now the primary on timeline 2"]


async def test_reading_the_links_does_not_undo_another_pollers_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = cast(Cluster, SimpleNamespace(lab=SimpleNamespace(folder=tmp_path)))
    journal.note(cluster.lab, Injection("stop_all_start_all", ("n1",)))
    watch = LabWatch("lab", lambda *_: None)
    has_read = asyncio.Event()

    async def links(_cluster: Cluster) -> tuple[()]:
        watch.scene = replace(watch.scene, nodes=LAB.nodes)
        has_read.set()
        return ()

    monkeypatch.setattr(watch, "_links", links)
    poller = asyncio.create_task(watch._poll_faults(cluster))
    await asyncio.wait_for(has_read.wait(), 10)
    poller.cancel()
    assert watch.scene.nodes == LAB.nodes
