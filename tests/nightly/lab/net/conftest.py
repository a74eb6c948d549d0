"""A lab with three hosts and a client, and a minimal cluster into which faults can be injected."""

from __future__ import annotations

import contextlib
import random
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from functools import partial

import pytest
from daemon import need_daemon
from limited_kernel import NO_BRIDGE_FILTER, imitate

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import Effect, Fault, Injection, with_defaults
from outlast._internal.lab.hosts import runtimes
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.hosts.residue import find_residue, take_census
from outlast._internal.lab.hosts.runtimes import LabPlan
from outlast._internal.lab.hosts.state import labs_folder

CLIENT = "client-1"
IN_HOSTS = "in-hosts"
"""Namespaces on a kernel that cannot filter on a bridge."""


@dataclass
class Cluster:
    """Hosts without a database, which is all that network faults need."""

    lab: Lab
    spec: ClusterSpec

    async def inject(self, fault: Fault, *targets: str, seed: int = 7, **params: JSON) -> Injection:
        injection = await fault.prepare(self, targets, with_defaults(fault, params), random.Random(seed))
        await fault.act(self, injection)
        return injection

    async def effect(self, fault: Fault, injection: Injection) -> Effect:
        return await fault.effective(self, injection)

    async def heal(self, fault: Fault, injection: Injection) -> None:
        await fault.heal(self, injection)
        await fault.heal(self, injection)  # healing is idempotent
        assert await self.lab.net.active() == ()

    async def reaches(self, source: str, destination: str, port: int = 0) -> bool:
        found = await self.lab.net.probe(source, destination, count=3, patience_ms=150, port=port)
        return found.reaches


@contextlib.asynccontextmanager
async def cluster_of_three(name: str = "net", runtime: str = runtimes.NETNS) -> AsyncIterator[Cluster]:
    """Two nodes, one etcd member and one client."""
    spec = ClusterSpec(nodes=2, dcs=1)
    hosts = {member.name: member.address for member in spec.members()}
    lab = await runtimes.runtime(runtime).create(labs_folder() / name, LabPlan(spec.subnet, hosts))
    try:
        for member in spec.members():
            await lab.add_host(member.name, member.address)
        await lab.add_host(CLIENT, next(iter(spec.spare_addresses())))
        census = take_census(lab.folder)
        yield Cluster(lab, spec)
        census = take_census(lab.folder)
    finally:
        await lab.destroy()
    assert await lab.leftovers() == []
    # Namespace IDs are reused at once, possibly by another lab, so only leftover processes count.
    assert [left for left in find_residue(census) if not left.startswith("namespace")] == []


ClusterMaker = Callable[..., AbstractAsyncContextManager[Cluster]]


@pytest.fixture(
    params=[
        pytest.param(runtimes.NETNS),
        pytest.param(IN_HOSTS),
        pytest.param(runtimes.DOCKER, marks=[pytest.mark.slow, pytest.mark.xdist_group("docker")]),
    ]
)
def make_cluster(request: pytest.FixtureRequest, tmp_path, monkeypatch) -> ClusterMaker:
    """Create a cluster of hosts, and check afterwards that it left nothing behind."""
    if request.param == IN_HOSTS:
        imitate(NO_BRIDGE_FILTER, tmp_path, monkeypatch)
        return cluster_of_three
    if request.param == runtimes.DOCKER:
        need_daemon()
    return partial(cluster_of_three, runtime=request.param)


@pytest.fixture(params=[runtimes.NETNS, IN_HOSTS])
def make_netns_cluster(request: pytest.FixtureRequest, tmp_path, monkeypatch) -> ClusterMaker:
    """Create a cluster whose hosts are namespaces."""
    if request.param == IN_HOSTS:
        imitate(NO_BRIDGE_FILTER, tmp_path, monkeypatch)
    return cluster_of_three


@pytest.fixture
def make_bridged_cluster() -> ClusterMaker:
    """The same without variants, for a test that requests its fixture while it runs."""
    return cluster_of_three
