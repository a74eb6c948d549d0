"""The test cases of the alerts drill, which checks that Prometheus alerts fire when they should.

Each case causes a failure in a running cluster by injecting a sequence of faults. The case's ``expected`` alerts
must fire. Its ``allowed`` alerts may fire too, because the failure also makes their conditions true.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.drill.run.injections import Injections
from outlast._internal.lab.interfaces.base import Cluster, HasConsensus, HasPrimary, HasServers, Killable
from outlast._internal.lab.interfaces.wait import wait_for

POSTGRES: Final = "postgres"
ELECTIONS: Final = 3
LEADER_TIMEOUT_S: Final = 30.0
MENDS: Final = ("patroni",)
"""The systems that automatically demote a standby that was promoted behind the cluster manager's back."""


@dataclass(frozen=True, slots=True)
class AlertStage:
    """The cluster that the cases run on, with helpers that inject faults. The drill heals the faults."""

    cluster: Cluster
    rng: random.Random

    async def inject(self, name: str, on: tuple[str, ...], **params: JSON) -> int:
        """Inject a fault, and return the monotonic time of the injection in ns."""
        kind, injections = fault(name), Injections(self.cluster, probes=False)
        return injections.record(
            await injections.inject(kind, on, with_defaults(kind, params), self.rng)
        ).at_ns

    async def heal(self) -> None:
        """Heal all faults. Raises ClusterError if any fault cannot be healed."""
        _healed, failed = await journal.heal_all(self.cluster)
        if failed:
            raise ClusterError(f"cannot heal the faults: {'; '.join(failed)}")

    async def one(self, target: str) -> tuple[str, ...]:
        """Return the nodes that a symbolic target, such as ``primary``, currently resolves to."""
        return await resolve(target, self.cluster, self.rng)

    async def standbys(self) -> tuple[str, ...]:
        """Return all nodes but the primary."""
        primary = await self.one("primary")
        return tuple(node.name for node in self.cluster.spec.nodes if node.name not in primary)

    def manager(self, node: str) -> str | None:
        """Return the name of a node's first process other than PostgreSQL, normally its cluster manager, or None."""
        names = self.cluster.process_names(node) if isinstance(self.cluster, Killable) else ()
        return next((name for name in names if name != POSTGRES), None)

    def members(self) -> tuple[NodeSpec, ...]:
        """Return the members of the consensus store. In a cluster without PostgreSQL, these are its nodes."""
        spec = self.cluster.spec
        return spec.dcs or (() if isinstance(self.cluster, HasServers) else spec.nodes)


Cause = Callable[[AlertStage], Awaitable[int]]
"""A function that injects a failure, and returns the monotonic time (ns) from which the alerts' delays count."""


@dataclass(frozen=True, slots=True)
class AlertCase:
    """One test case of the alerts drill: a failure, and the alerts that it triggers.

    Attributes:
        cause: A description of the failure.
        make: The function that injects the failure.
        expected: The alerts that must fire.
        allowed: Other alerts that may fire. NoPrimary is among them if commits may wait for the failed standby.
        needs: Returns why the case does not apply to a cluster, or "" if it applies.
        spoils: Returns True if the system cannot recover from the failure by itself. Such a case runs last,
            and only in a temporary lab.
    """

    cause: str
    make: Cause
    expected: tuple[str, ...]
    allowed: tuple[str, ...]
    needs: Callable[[AlertStage], str]
    spoils: Callable[[AlertStage], bool] = lambda _stage: False


def _servers(stage: AlertStage) -> str:
    able = isinstance(stage.cluster, HasServers) and isinstance(stage.cluster, HasPrimary)
    if not able or len(stage.cluster.spec.nodes) < 2:
        return f"this {stage.cluster.spec.system} cluster has no standbys"
    return ""


def _managed(stage: AlertStage) -> str:
    if lack := _servers(stage):
        return lack
    has = stage.manager(stage.cluster.spec.nodes[0].name) is not None
    return "" if has else f"{stage.cluster.spec.system} has no cluster manager with automatic failover"


def _store(stage: AlertStage) -> str:
    able = isinstance(stage.cluster, HasConsensus) and stage.members()
    return "" if able else f"{stage.cluster.spec.system} has no consensus store"


async def _replay_stops(stage: AlertStage) -> int:
    """Pause replay on a standby. Its manager is paused first, or Patroni would resume replay within a cycle."""
    node = await stage.one("one-standby")
    if (manager := stage.manager(node[0])) is not None:
        await stage.inject("process_pause", node, process=manager)
    return await stage.inject("replay_pause", node)


async def _node_dies(stage: AlertStage) -> int:
    """Kill a standby's manager and then its server, so that nothing restarts the server."""
    node = await stage.one("one-standby")
    if (manager := stage.manager(node[0])) is not None:
        await stage.inject("process_kill", node, process=manager)
    return await stage.inject("process_kill", node, process=POSTGRES)


async def _managers_hang(stage: AlertStage) -> int:
    at_ns = now_ns()
    for node in await stage.standbys():
        at_ns = await stage.inject("process_pause", (node,), process=stage.manager(node))
    return at_ns


async def _promoted_by_hand(stage: AlertStage) -> int:
    node = await stage.one("one-standby")
    if (manager := stage.manager(node[0])) is not None:
        await stage.inject("process_pause", node, process=manager)
    return await stage.inject("promote_behind_manager", node)


async def _primary_dies_for_good(stage: AlertStage) -> int:
    """Power off the primary and prevent a failover.

    The processes that promote a standby are paused first, so that even a fast system cannot fail over. They are the
    standbys' cluster managers, or Pgpool-II.
    """
    primary = await stage.one("primary")
    for service in stage.cluster.spec.services:
        if service.kind == "pgpool":
            await stage.inject("process_pause", (service.name,), process=stage.manager(service.name))
    if not _managed(stage):
        await _managers_hang(stage)
    return await stage.inject("host_power_off", primary)


async def _majority_dies(stage: AlertStage) -> int:
    members = stage.members()
    dead = stage.rng.sample([member.name for member in members], len(members) // 2 + 1)
    at_ns = now_ns()
    for name in dead:
        at_ns = await stage.inject("process_kill", (name,), process=stage.manager(name))
    return at_ns


async def _leaders_fall(stage: AlertStage) -> int:
    """Kill and restart the consensus leader ``ELECTIONS`` times."""
    cluster = stage.cluster
    assert isinstance(cluster, HasConsensus)
    at_ns = now_ns()
    for _ in range(ELECTIONS):
        leader = await _leader(cluster, "")
        at_ns = await stage.inject("process_kill", (leader,), process=stage.manager(leader))
        if len(stage.members()) > 2:
            await _leader(cluster, leader)
        await stage.heal()
        await _leader(cluster, "")
        # The metrics exporter samples once a second. Wait, so that it sees every change of leader.
        await asyncio.sleep(1.5)
    return at_ns


async def _leader(cluster: HasConsensus, old: str) -> str:
    leader: str | None = None

    async def missing() -> str:
        nonlocal leader
        leader = await cluster.dcs_leader()
        return "" if leader is not None and leader != old else f"the leader is {leader or 'unknown'}"

    await wait_for(missing, LEADER_TIMEOUT_S, "the consensus store to elect a new leader")
    assert leader is not None
    return leader


CASES: Final[tuple[AlertCase, ...]] = (
    AlertCase(
        "a standby receives WAL but does not replay it",
        _replay_stops,
        ("ReplicationLagHigh",),
        ("FailoverNotReady", "NoPrimary"),
        _servers,
    ),
    AlertCase(
        "PostgreSQL and the cluster manager are killed on a standby",
        _node_dies,
        ("NodeUnhealthy", "ReplicationSlotGrowing"),
        ("FailoverNotReady", "NoPrimary"),
        _servers,
    ),
    AlertCase(
        "the cluster manager hangs on every standby",
        _managers_hang,
        ("FailoverNotReady",),
        (),
        _managed,
    ),
    AlertCase(
        "a standby is promoted while its cluster manager hangs",
        _promoted_by_hand,
        ("MoreThanOnePrimary",),
        ("FailoverNotReady", "ReplicationSlotGrowing", "ReplicationLagHigh", "NodeUnhealthy", "NoPrimary"),
        _servers,
        lambda stage: stage.cluster.spec.system not in MENDS,
    ),
    AlertCase(
        "the primary's host loses power and no standby can take over",
        _primary_dies_for_good,
        ("NoPrimary",),
        ("NodeUnhealthy", "FailoverNotReady", "ReplicationSlotGrowing", "ReplicationLagHigh"),
        _servers,
    ),
    AlertCase(
        "the consensus store's leader is killed repeatedly",
        _leaders_fall,
        ("RaftLeaderFlapping",),
        ("NoPrimary", "NodeUnhealthy", "FailoverNotReady", "DcsWithoutQuorum"),
        _store,
    ),
    AlertCase(
        "a majority of the consensus store's members are killed",
        _majority_dies,
        ("DcsWithoutQuorum",),
        ("NoPrimary", "NodeUnhealthy", "FailoverNotReady", "RaftLeaderFlapping"),
        _store,
    ),
)
