"""Records the state of a freshly started lab, so that a later drill can check whether the lab is reusable."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import cast

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.services import running
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.places.as_written.production.symmetry import are_nodes_alike
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.sandbox import hosts
from outlast._internal.postgres.servers.baseline import Baseline, take_baseline


@dataclass(frozen=True, slots=True)
class StackBaseline:
    """A snapshot of the servers and the hosts of a healthy lab.

    Attributes:
        servers: The state of the PostgreSQL servers.
        holders: The hosts that may hold a virtual IP address.
        hosts: A pair (host, program) for each running program, and a pair (host, address) for each IPv4 address of a
            host in `holders`.
    """

    servers: Baseline
    holders: frozenset[str]
    hosts: frozenset[tuple[str, str]]

    async def restore(self, cluster: Cluster, *, same_primary: bool) -> None:
        """Drop the database objects created since this snapshot. Raises ClusterError if the lab differs otherwise."""
        if changed := self.hosts ^ await _host_state(cast("StackCluster", cluster), self.holders):
            raise ClusterError(f"the programs or the addresses of {min(changed)[0]} have changed")
        await self.servers.restore(cluster, same_primary=same_primary)


async def stack_baseline(cluster: StackCluster) -> StackBaseline:
    """Return a snapshot of a healthy lab's servers and hosts. Raises ClusterError, HostError or TimeoutError."""
    stack = stack_of(cluster.spec)
    if running(stack, "pgpool"):
        raise ClusterError("Outlast cannot see which Pgpool-II leads, and which servers it has detached")
    holders = frozenset(name for names in virtual_addresses(stack).values() for name in names)
    return StackBaseline(await take_baseline(cluster), holders, await _host_state(cluster, holders))


async def confirm_failover(cluster: StackCluster, has_other_primary: bool) -> None:
    """Check that the lab can be reused after a failover, and raise ClusterError if it cannot.

    The manager must have recorded the current roles. If the primary has changed, all nodes must also be
    configured alike.
    """
    if has_other_primary and not are_nodes_alike(stack_of(cluster.spec), cluster.facts):
        raise ClusterError("the primary has changed, and the nodes differ")
    await cluster.confirm_recorded_roles()


async def _host_state(cluster: StackCluster, holders: Collection[str]) -> frozenset[tuple[str, str]]:
    state = set()
    for name in cluster.facts["hosts"]:
        for program in cluster.process_names(name):
            if await cluster.process_ids(name, program):
                state.add((name, program))
    for name in holders:
        done = await hosts.run_on(cluster.lab.hosts[name], "ip", "-4", "-brief", "address")
        if done.code:
            raise ClusterError(f"cannot list the addresses of {name}: {done.stderr.strip()}")
        state.update((name, word) for word in done.stdout.split() if "/" in word)
    return frozenset(state)
