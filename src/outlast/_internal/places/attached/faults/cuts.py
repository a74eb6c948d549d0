"""Works out what a partition or black hole drops on one machine, and which connections prove it."""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final

from outlast._internal.lab.net.base import Packets, Rule
from outlast._internal.lab.net.flows import Flow

_VRRP_GROUPS: Final = ("224.0.0.18", "ff02::12")
_WITH_PORTS: Final = ("tcp", "udp")


@dataclass(frozen=True, slots=True)
class CutPeer:
    """A host or a DCS member.

    Attributes:
        address: Its address in the cluster file.
        port: A port on which it answers.
        aliases: Its other addresses, of either IP version.
    """

    name: str
    address: str
    port: int
    aliases: tuple[str, ...]
    is_dcs: bool


@dataclass(slots=True)
class MachineCut:
    """The links that one machine loses.

    Attributes:
        address: The machine's address in the cluster file.
        virtual: The virtual IPs, which any host may hold later.
        known: The addresses of all attached hosts.
        links: A description of each link.
        probes: The arguments of ``remote_agent.knock`` for each peer.
        alias_probes: The same for the peers' other addresses, which need not be reachable.
    """

    address: str
    virtual: Collection[str]
    known: Collection[str]
    dropped: list[Flow] = field(default_factory=list)
    links: list[str] = field(default_factory=list)
    probes: dict[str, Any] = field(default_factory=dict)
    alias_probes: dict[str, Any] = field(default_factory=dict)

    def add(self, rule: Rule, peer: CutPeer, *, sent: bool) -> None:
        """Drop a rule's packets to a peer if ``sent`` is true, and otherwise those from it."""
        one_way = Flow(sent=sent, received=not sent, packets=rule.packets)
        self.dropped += self._flows(one_way, rule, peer)
        routable = [alias for alias in peer.aliases if not ipaddress.ip_address(alias).is_link_local]
        self._describe(" or ".join((peer.address, *routable)), rule.ports, sent=sent)
        if rule.ports and peer.port not in rule.ports:
            return
        probe = {"address": peer.address, "port": peer.port, "asks": rule.packets is Packets.DATA}
        self.probes[peer.name] = probe
        for alias in routable:
            if alias not in self.virtual:
                self.alias_probes[f"{peer.name} at {alias}"] = probe | {"address": alias}
        if peer.is_dcs:
            # A member that is not attached may have IPv6 addresses, which its clients would fall back to.
            strangers = replace(one_way, remote=tuple(self.known), other_ipv6=True)
            self.dropped.append(replace(strangers, protocols=_WITH_PORTS, remote_ports=(peer.port,)))
            self._describe("any other IPv6 host", (peer.port,), sent=sent)

    def _flows(self, one_way: Flow, rule: Rule, peer: CutPeer) -> Iterator[Flow]:
        link = replace(one_way, remote=(peer.address, *peer.aliases))
        if rule.ports:
            yield replace(link, protocols=_WITH_PORTS, remote_ports=rule.ports)
            yield replace(link, protocols=_WITH_PORTS, local_ports=rule.ports)
            return
        yield link
        if rule.packets is Packets.ALL:
            yield replace(one_way, remote=(*self.virtual, *_VRRP_GROUPS))
            yield replace(one_way, local=_VRRP_GROUPS)

    def _describe(self, far_end: str, ports: Collection[int], *, sent: bool) -> None:
        link = f"{self.address} → {far_end}" if sent else f"{far_end} → {self.address}"
        link += "".join(f" port {port}" for port in sorted(set(ports)))
        if link not in self.links:
            self.links.append(link)
