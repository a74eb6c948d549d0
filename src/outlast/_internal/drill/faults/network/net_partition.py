"""A network partition: packets between groups of hosts are silently dropped.

Both sides keep their connections open and receive nothing, as when a switch between them fails. Traffic that
Outlast sends from the lab's bridge, rather than from a client host, is not dropped.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import around, both_ways, far_ends
from outlast._internal.drill.faults.network.net_fault import (
    CLIENT_PREFIX,
    NetFault,
    joined,
    links_of,
    spread,
    was,
)
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import CUT, Link, Rule

KINDS: Final = (
    "isolate",
    "two-way",
    "one-way-in",
    "one-way-out",
    "halves",
    "majority-ring",
    "dcs-only",
    "replication-only",
)
CLIENT_SIDES: Final = ("none", "with", "cut")
_KINDS_WITH_SIDES: Final = ("isolate", "two-way", "one-way-in", "one-way-out", "halves")
_ONE_WAY: Final = ("one-way-in", "one-way-out")
_DIRECTIONS: Final = {
    "isolate": "both",
    "two-way": "both",
    "one-way-in": "in",
    "one-way-out": "out",
    "dcs-only": "both",
    "replication-only": "both",
}
"""The partition kinds that can be restricted with ``peers``, and the direction that each one blocks."""

DCS_PORTS: Final = (2379, 2380, 5432)
"""The ports that a ``dcs-only`` partition blocks: etcd's client and peer ports, and a monitor's PostgreSQL port."""

POSTGRES_PORTS: Final = (5432,)
_PROBE_COUNT: Final = 5
_PATIENCE_MS: Final = 250.0
_CONTROLS_MAX: Final = 4

Groups = tuple[tuple[str, ...], tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class Hosts:
    """A cluster's hosts, grouped by role, and its ports. These decide what a partition cuts, in every place.

    Attributes:
        dcs: The hosts that decide which node is the primary: the DCS members and any monitor.
        others: All remaining hosts, such as load balancers.
    """

    nodes: tuple[str, ...]
    dcs: tuple[str, ...]
    others: tuple[str, ...]
    clients: tuple[str, ...]
    dcs_ports: tuple[int, ...] = DCS_PORTS
    postgres_ports: tuple[int, ...] = POSTGRES_PORTS

    @classmethod
    def of(cls, cluster: Cluster) -> Hosts:
        """Group the hosts of a cluster's lab by role."""
        nodes = tuple(node.name for node in cluster.spec.nodes)
        monitors = (service.name for service in cluster.spec.services if service.kind == "monitor")
        dcs = (*(member.name for member in cluster.spec.dcs), *monitors)
        clients = tuple(name for name in cluster.lab.hosts if name.startswith(CLIENT_PREFIX))
        known = {*nodes, *dcs, *clients}
        return cls(nodes, dcs, tuple(name for name in cluster.lab.hosts if name not in known), clients)

    def peers(self, kind: str) -> tuple[str, ...]:
        """Return the hosts from which a kind of partition can cut a target off."""
        return {"dcs-only": self.dcs, "replication-only": self.nodes}.get(kind, self.members)

    def ports(self, kind: str) -> tuple[int, ...]:
        """Return the ports that a kind of partition blocks, or () if it blocks all traffic."""
        return {"dcs-only": self.dcs_ports, "replication-only": self.postgres_ports}.get(kind, ())

    @property
    def members(self) -> tuple[str, ...]:
        """All hosts except the clients."""
        return tuple(dict.fromkeys((*self.nodes, *self.dcs, *self.others)))


class NetPartition(NetFault):
    """Drops packets between groups of hosts. The ``kind`` parameter determines the groups."""

    name = "net_partition"
    about = "partition the network between groups of hosts, in one or both directions"
    mechanism = Mechanism.FILTER
    params = (
        Param(
            "kind",
            "isolate",
            "",
            "partition type: isolate (each target on its own), two-way (the targets as one group), one-way-in (drop "
            "traffic to the targets), one-way-out (drop traffic from the targets), halves (two groups, with the "
            "targets in the smaller one), majority-ring (each member sees a different majority), dcs-only (block "
            "only etcd or the monitor) or replication-only (block only PostgreSQL traffic between nodes)",
        ),
        Param(
            "clients",
            "none",
            "",
            "which side clients can reach: none (clients are not partitioned), with (only the targets' side) or cut "
            "(only the other side)",
        ),
        Param(
            "peers",
            "all",
            "",
            "partition the targets only from these hosts: nodes, dcs, zone:NAME or comma-separated host names",
        ),
    )

    def rules(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> list[Rule]:
        """Return the packet-dropping rules that create the partition. Each rule blocks one direction."""
        kind, clients, peers = str(params["kind"]), str(params["clients"]), str(params["peers"])
        if peers == "all":
            return partition(self.hosts(cluster), targets, kind, clients, rng)
        if kind not in _DIRECTIONS or clients != "none":
            raise ConfigError(
                f"peers={peers} cannot be combined with kind={kind} and clients={clients}",
                hint=f"set clients to none and kind to one of: {', '.join(_DIRECTIONS)}",
            )
        ports = self.hosts(cluster).ports(kind)
        return around(targets, _without(far_ends(cluster, peers), targets), _DIRECTIONS[kind], CUT, ports)

    def hosts(self, cluster: Cluster) -> Hosts:
        """Return the cluster's hosts and ports."""
        return Hosts.of(cluster)

    async def judge(self, cluster: Cluster, link: Link, rule: Rule, was_ms: float | None) -> Effect:
        """Check that no probe datagram arrives."""
        measured = await cluster.lab.net.probe(
            link.source, link.destination, count=_PROBE_COUNT, patience_ms=_PATIENCE_MS, port=link.port
        )
        if measured.reaches:
            return Effect(False, f"{link}: {measured.received} of {measured.sent} probe packets arrived")
        return Effect(True, f"{link}: all {measured.sent} probe packets were dropped{was(was_ms)}")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the links are blocked and, for a one-way partition, that the reverse direction is open."""
        cut = await super().effective(cluster, injection)
        if not cut.bit or injection.params.get("kind") not in _ONE_WAY:
            return cut
        mine = await self.in_force(cluster, injection)
        if sum(not rule.permanent for rule in await cluster.lab.net.active()) > len(mine):
            return cut  # another injection may have blocked the reverse direction
        back = spread([Link(link.destination, link.source) for link, _rule in links_of(mine)], _CONTROLS_MAX)
        effects = []
        for link, measured in zip(back, await cluster.lab.net.probe_all(back), strict=True):
            if measured is not None:
                what = (
                    "is still open"
                    if measured.reaches
                    else "is also blocked, so the partition is not one-way"
                )
                effects.append(Effect(measured.reaches, f"{link} {what}"))
        opened = joined(effects)
        return Effect(opened.bit, f"{cut.words}; {opened.words}")


def partition(
    hosts: Hosts, targets: tuple[str, ...], kind: str, clients: str, rng: random.Random
) -> list[Rule]:
    """Return the rules for a kind of partition.

    This is a pure function except for ``rng``, which only ``halves`` and ``majority-ring`` use. Raises
    ConfigError if ``kind`` or ``clients`` is invalid, or if the partition would block nothing.
    """
    if kind not in KINDS:
        raise ConfigError(f"unknown net_partition kind {kind}", hint=f"choose one of: {', '.join(KINDS)}")
    if clients not in CLIENT_SIDES:
        raise ConfigError(
            f"invalid value {clients!r} for the clients parameter of net_partition",
            hint=f"choose one of: {', '.join(CLIENT_SIDES)}",
        )
    if clients != "none" and kind not in _KINDS_WITH_SIDES:
        raise ConfigError(
            f"cannot place clients on one side of a partition with kind={kind}", hint="set clients to none"
        )
    members = hosts.members
    inside = tuple(dict.fromkeys(targets))
    outside = _without(members, inside)
    match kind:
        case "isolate" | "dcs-only" | "replication-only":
            rules = both_ways(inside, hosts.peers(kind), hosts.ports(kind))
        case "majority-ring":
            rules = _ring(members, rng)
        case "halves":
            inside = _half(members, inside, rng)
            rules = both_ways(inside, _without(members, inside))
        case "two-way":
            rules = both_ways(inside, outside)
        case "one-way-in":
            rules = [Rule(outside, inside)]
        case _:
            rules = [Rule(inside, outside)]
    if clients != "none":
        apart = _without(members, inside) if clients == "with" else inside
        away, home = Rule(hosts.clients, apart), Rule(apart, hosts.clients)
        if kind not in _ONE_WAY:
            rules += [away, home]
        elif (kind == "one-way-in") == (clients == "cut"):
            rules.append(away)
        else:
            rules.append(home)
    rules = [rule for rule in rules if links_of([rule])]
    if not rules:
        raise ConfigError(
            f"the {kind} partition of {', '.join(targets)} would not block any traffic in this cluster",
            hint=f"the cluster members are {', '.join(members)}",
        )
    return rules


def _without(hosts: Iterable[str], some: Iterable[str]) -> tuple[str, ...]:
    gone = set(some)
    return tuple(host for host in hosts if host not in gone)


def _half(members: Sequence[str], targets: tuple[str, ...], rng: random.Random) -> tuple[str, ...]:
    """Return the targets, plus enough random members to make up half of the cluster (rounded down)."""
    size = max(len(members) // 2, len(targets))
    rest = _without(members, targets)
    return targets + tuple(sorted(rng.sample(rest, size - len(targets))))


def _ring(members: Sequence[str], rng: random.Random) -> list[Rule]:
    """Arrange the members in a random ring, in which each member reaches a different majority: its neighbours.

    Three members are arranged in a line instead, because in a ring of three they would all be neighbours.
    Source: majorities-ring and bridge in Jepsen's nemesis.clj.
    """
    ring = rng.sample(list(members), len(members))
    if len(ring) == 3:
        return both_ways(ring[:1], ring[2:])
    reach = -(-(len(ring) // 2) // 2)  # neighbours on each side: 2 * reach + 1 is a majority
    rules = []
    for place, member in enumerate(ring):
        near = {ring[(place + step) % len(ring)] for step in range(-reach, reach + 1)}
        rules.append(Rule(tuple(sorted(set(ring) - near)), (member,)))
    return rules


FAULTS: Final[tuple[Fault, ...]] = (NetPartition(),)
