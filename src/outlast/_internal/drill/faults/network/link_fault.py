"""The base class of faults that impair a host's links, and helpers to select links and judge probe results."""

from __future__ import annotations

import math
import random
import re
from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from outlast._internal.base.config.zones import ZONE, zones_of
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Param
from outlast._internal.drill.faults.network.net_fault import CLIENT_PREFIX, NetFault, links_of
from outlast._internal.lab.clusters.zone_links import zone_hosts
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Conditions, Packets, Rule

LINK_PARAMS: Final = (
    Param(
        "peers",
        "all",
        "",
        "hosts whose traffic with the target is affected: all, nodes, dcs, clients, zone:NAME or comma-separated "
        "host names",
    ),
    Param("direction", "both", "", "traffic direction, relative to the target: in, out or both"),
    Param("ports", "", "", "comma-separated TCP and UDP ports to affect (empty for all traffic)"),
)
DIRECTIONS: Final = ("both", "in", "out")

_AMOUNT: Final = re.compile(r"-?[0-9]+(\.[0-9]*)?(e-[0-9]+)?")
_SHOWING: Final = 12  # the number of affected packets that a probe should expect to see
_COUNT_MIN, _COUNT_MAX = 200, 4000
_SIGMAS: Final = 5


class LinkFault(NetFault):
    """A fault that impairs the targets' network links, for example with delay or packet loss.

    Subclasses define the impairment, and how to verify it on a link.
    """

    packets: Packets = Packets.ALL

    @abstractmethod
    def conditions(self, params: Mapping[str, JSON]) -> Conditions:
        """Return the impairments, such as delay or loss, that the parameters specify. Raises ValueError if invalid."""

    def rules(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> list[Rule]:
        """Return the rules for the targets' outgoing traffic, incoming traffic or both."""
        conditions = self._checked_conditions(params)
        peers = far_ends(cluster, str(params["peers"]))
        return around(
            targets, peers, str(params["direction"]), conditions, ports_of(params["ports"]), self.packets
        )

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject invalid amounts and ports, and parameters that would have no effect."""
        for param in self.params:
            if param.unit and not _AMOUNT.fullmatch(str(params[param.name])):
                raise ConfigError(
                    f"{param.name} must be a number (in {param.unit}), got {params[param.name]!r}"
                )
        self._checked_conditions(params)
        ports_of(params["ports"])

    def _checked_conditions(self, params: Mapping[str, JSON]) -> Conditions:
        try:
            conditions = self.conditions(params)
        except ValueError as error:
            raise ConfigError(f"{self.name}: {error}") from error
        if conditions == Conditions():
            raise ConfigError(f"{self.name} would have no effect with these parameters")
        return conditions


def far_ends(cluster: Cluster, peers: str) -> tuple[str, ...]:
    """Return the hosts that a ``peers`` value refers to. Raises ConfigError for an unknown host or zone."""
    if peers.startswith(ZONE):
        return zone_hosts(cluster, zones_of(peers, cluster.spec.zones)[0])
    hosts = tuple(cluster.lab.hosts)
    match peers:
        case "all":
            return hosts
        case "nodes":
            return tuple(node.name for node in cluster.spec.nodes)
        case "dcs":
            return tuple(member.name for member in cluster.spec.dcs)
        case "clients":
            return tuple(name for name in hosts if name.startswith(CLIENT_PREFIX))
    names = tuple(name.strip() for name in peers.split(","))
    for name in names:
        if name not in hosts:
            raise ConfigError(
                f"{name} is not a host in this lab",
                hint=f"set peers to all, nodes, dcs, clients, zone:NAME, or any of: {', '.join(hosts)}",
            )
    return names


def ports_of(given: JSON) -> tuple[int, ...]:
    """Parse ports from a number, a list or a comma-separated string. Return () if empty. Raises ConfigError."""
    if given in ("", None):
        return ()
    numbers = given if isinstance(given, list) else str(given).split(",")
    try:
        ports = tuple(int(str(word)) for word in numbers)
    except ValueError as error:
        raise ConfigError(f"ports must be a comma-separated list of numbers, got {given!r}") from error
    if not all(0 < port < 65536 for port in ports):
        raise ConfigError(f"ports must be from 1 to 65535, got {given!r}")
    return ports


def around(
    targets: tuple[str, ...],
    peers: tuple[str, ...],
    direction: str,
    conditions: Conditions,
    ports: tuple[int, ...],
    packets: Packets = Packets.ALL,
) -> list[Rule]:
    """Return the rules for the links between targets and peers. No link is covered by more than one rule.

    Raises ConfigError if the direction is unknown or there are no such links.
    """
    if direction not in DIRECTIONS:
        raise ConfigError(f"unknown direction {direction}", hint=f"choose one of: {', '.join(DIRECTIONS)}")
    ways = {"out": [Rule(targets, peers)], "in": [Rule(peers, targets)], "both": both_ways(targets, peers)}
    rules = [
        Rule(way.sources, way.destinations, conditions, ports, packets)
        for way in ways[direction]
        if links_of([way])
    ]
    if not rules:
        raise ConfigError(
            f"no network links between {', '.join(targets)} and {', '.join(peers) or 'the specified peers'}"
        )
    return rules


def both_ways(group: Sequence[str], other: Iterable[str], ports: tuple[int, ...] = ()) -> list[Rule]:
    """Return the rules that block both directions between two groups.

    If the groups overlap, the hosts that are in both groups are also cut off from each other. No link is
    covered by more than one rule.
    """
    here, there = tuple(group), tuple(other)
    shared = tuple(host for host in there if host in here)
    return [
        Rule(here, there, ports=ports),
        Rule(tuple(host for host in there if host not in shared), here, ports=ports),
        Rule(shared, tuple(host for host in here if host not in shared), ports=ports),
    ]


def enough_to_show(percent: float) -> int:
    """Return how many probe packets to send to detect an impairment that affects ``percent`` percent of packets.

    The result is between ``_COUNT_MIN`` and ``_COUNT_MAX``.
    """
    return min(_COUNT_MAX, max(_COUNT_MIN, math.ceil(_SHOWING * 100 / percent)))


def agrees(hits: int, sent: int, percent: float) -> bool | None:
    """Return whether ``hits`` out of ``sent`` packets is statistically consistent with ``percent``.

    The count must be above zero and within about five standard deviations of the binomial mean. If fewer than
    three hits are expected, any hit gives True, and no hits give None (inconclusive).
    """
    expected = sent * percent / 100
    if expected < 3:
        return None if hits == 0 else True
    spread = math.sqrt(expected * (1 - percent / 100))
    return hits > 0 and abs(hits - expected) <= _SIGMAS * spread + 1
