"""A primary with replicas and a manager, built on ``MemberCluster``, as the core sees it."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import cast

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.drill.faults.process.process_signal import has_manager, process_name
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Cluster, ClusterView
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.members import MemberCluster, MemberLook
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.results.history.history import NodeObservation
from outlast._internal.testing.fake_host import FakeLab

FIRST, SECOND, THIRD = "etcd-node-1", "etcd-node-2", "etcd-node-3"


class Replicas(MemberCluster):
    """The first node leads, and the third does not answer."""

    process = "store"
    managers = ("sentinel",)
    port = 6379
    started: tuple[str, ...] = ()

    async def ask(self, node: NodeSpec) -> MemberLook:
        if node.name == THIRD:
            raise ConnectionRefusedError
        return MemberLook(FIRST, 4, 100, 100, "running")

    async def start_process(self, node: NodeSpec, process: str) -> None:
        self.started += (process,)


class ViewOnly:
    """A cluster without a probe of its own."""

    def __init__(self, inner: Replicas) -> None:
        self.spec = inner.spec
        self._inner = inner

    async def view(self) -> ClusterView:
        return await self._inner.view()


async def replicas(folder: Path) -> Replicas:
    spec, lab = load_cluster("etcd"), FakeLab(folder)
    for node in spec.nodes:
        await lab.add_host(node.name, node.address)
    return Replicas(cast(Lab, lab), spec, Credentials({}, folder))


async def observed(cluster: Cluster) -> dict[str, NodeObservation]:
    observer = Observer(cluster)

    async def unseen() -> str:
        return "" if len(observer.latest()) == 3 else "not every node"

    async with observer.running():
        await wait_for(unseen, 10, "an observation of each node")
    return {seen.node: seen for seen in observer.latest()}


@pytest.mark.parametrize(("has_probe", "durability"), [(True, "async"), (False, "")])
def test_every_node_is_observed_and_no_write_is_taken_for_synchronous(
    tmp_path: Path, has_probe: bool, durability: str
) -> None:
    cluster = asyncio.run(replicas(tmp_path))
    seen = asyncio.run(observed(cluster if has_probe else cast(Cluster, ViewOnly(cluster))))
    assert [seen[node].role for node in (FIRST, SECOND, THIRD)] == ["primary", "standby", ""]
    assert (seen[FIRST].timeline, seen[FIRST].durability) == (4, durability)


def test_its_view_names_the_member_that_does_not_answer(tmp_path: Path) -> None:
    view = asyncio.run(asyncio.run(replicas(tmp_path)).view())
    assert (view.primary, view.missing, view.node(SECOND).sync) == (
        FIRST,
        f"{THIRD} is not responding",
        "async",
    )


def test_faults_tell_its_manager_from_its_server(tmp_path: Path) -> None:
    cluster = asyncio.run(replicas(tmp_path))
    assert has_manager(cluster, FIRST)
    assert [process_name(cluster, FIRST, word) for word in ("manager", "server")] == ["sentinel", "store"]


def test_a_node_starts_its_server_before_its_manager(tmp_path: Path) -> None:
    cluster = asyncio.run(replicas(tmp_path))
    asyncio.run(cluster.start_node(SECOND))
    assert cluster.started == ("store", "sentinel")
