"""Partitions and black holes on an attached cluster: one nftables table on each target, and nothing on its peers.

The table covers every IPv4 and IPv6 address of a peer.

To verify the fault, Outlast connects from the target to its peers before and after the injection. The connections that
worked before must get no response afterwards. These test connections use only the cluster's own ports, because
firewalls may block all others.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.drill.faults.network.link_fault import around, far_ends, ports_of
from outlast._internal.drill.faults.network.net_partition import Hosts, partition
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
    cut_effect,
    on_every_target,
    require_links,
)
from outlast._internal.lab.hosts.attached.network_use import NetworkUse
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import CUT, Packets, Rule
from outlast._internal.lab.net.ruleset import flow_table, pairs
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.faults.cuts import CutPeer, MachineCut
from outlast._internal.places.attached.faults.lifelines import Lifeline, except_for, find_lifelines, flows_of
from outlast._internal.places.attached.faults.steps import MachineAction, SteppedFault, actions_of
from outlast._internal.places.attached.spec import DCS_PROGRAMS
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.postgres.servers.remote_probe import is_local
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

_STANDBYS: Final = f"SELECT host(client_addr) FROM {STANDBYS} r"


class RemotePartition(SteppedFault):
    """Implements net_partition and net_blackhole among the hosts and the ``dcs`` addresses in the cluster file."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require agents that can filter packets and, for a partition of a managed cluster, the ``dcs`` addresses."""
        if reason := self.machines.lacks(filters=True):
            return reason
        if self.name == "net_partition" and self.attached.manager != "none" and not self.attached.dcs:
            return "the cluster file must specify the address of etcd or the monitor, such as `dcs: [10.0.0.5:2379]`"
        return None

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Build the target's nftables table, and check that at least one connection that it will cut works now."""
        cut, spared = await self._plan(target, injection)
        action = MachineAction(target)
        what = "" if self.name == "net_partition" else "TCP data of "
        table = flow_table(action.key, cut.dropped, flows_of(spared))
        action.filter(table, what + ", ".join(cut.links) + except_for(spared))
        agent = await self.machines.agent(target)
        reached, aliases = await asyncio.gather(
            answering(agent, cut.probes, scaled(4 * KNOCK_S)),
            answering(agent, cut.alias_probes, scaled(KNOCK_S)),
        )
        action.before = reached | aliases
        dcs = cut.probes.keys() & self.attached.dcs if self.name == "net_partition" else ()
        require_links(target, action.before, dcs)
        return action

    async def check_lifelines(self, target: str, params: Mapping[str, JSON]) -> None:
        await self._plan(target, Injection(self.name, (target,), params))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the connections which worked before the fault now fail."""
        effects = []
        for action in actions_of(injection):
            agent = await self.machines.agent(action.machine)
            reached = await answering(agent, action.before, scaled(KNOCK_S))
            effects.append(cut_effect(action.machine, action.before, reached))
        return on_every_target(effects)

    async def _plan(self, target: str, injection: Injection) -> tuple[MachineCut, Sequence[Lifeline]]:
        """Return what the target must drop, and what it must spare. Raises HostError or LifelineError."""
        places = await self._places()
        if reason := self.machines.cannot_filter(target):
            raise HostError(reason)
        lifelines = await find_lifelines(self.machines, target)
        held = {name: await self._addresses(name, places[name][0]) for name in self.attached.host_names}
        known = set[str]().union(*held.values())
        virtual = {address for host in self.attached.hosts for address in host.virtual_addresses}
        unlisted = await self._dcs_in_use(target, lifelines.use)
        unlisted -= known.union(address for address, _port in places.values())
        peers = {}
        for name, (address, port) in places.items():
            if name in held:
                addresses = held[name]
            else:  # a DCS member, which may run on an attached host
                addresses = unlisted.union(*(own for own in held.values() if address in own))
            # An address that the target has too, such as that of Docker's bridge, does not lead to the peer.
            aliases = tuple(sorted(addresses - held[target] - {address}))
            peers[name] = CutPeer(name, address, port, aliases, is_dcs=name in self.attached.dcs)
        cut = MachineCut(places[target][0], sorted(virtual), sorted(known))
        for rule in cut_rules(self.cluster, injection, self.attached.dcs):
            if rule.ports and self.name == "net_partition":  # replace the default ports with this cluster's
                rule = replace(rule, ports=await self._ports(str(injection.params["kind"]), places))
            for source, destination in (pair for pair in pairs(rule) if target in pair):
                peer = peers[source if destination == target else destination]
                if peer.address not in held[target]:
                    cut.add(rule, peer, sent=source == target)
        return cut, lifelines.spared_by_cut(self.name, cut.dropped)

    async def _addresses(self, host: str, stated: str) -> set[str]:
        state = await self.machines.state(host)
        return {address for address in (stated, *state.addresses) if not is_local(address)}

    async def _dcs_in_use(self, target: str, use: NetworkUse) -> set[str]:
        """Return the addresses at which the target's manager is now connected to a port of the DCS."""
        directory = (await self.machines.facts(target)).data_directory
        if not directory or not self.attached.manager_program:
            return set()
        agent = await self.machines.agent(target)
        running = await agent.ask("processes", which=f"{self.attached.manager_program} of {directory}")
        pids = {pid for pid, _state, _parent in running}
        ports = {int(member.partition(":")[2]) for member in self.attached.dcs}
        sockets = use.sockets_of(process for process in use.processes if process.pid in pids)
        return {
            socket.remote
            for socket in sockets
            if socket.remote_port in ports and not use.is_local(socket.remote)
        }

    async def _places(self) -> dict[str, tuple[str, int]]:
        """Return the address and a port of each host, and of each entry in ``dcs``."""
        places = {node.name: await self.machines.place(node.name) for node in self.attached.nodes}
        await self._check_addresses({address for address, _port in places.values()})
        for name in self.attached.host_names[len(places) :]:
            places[name] = await self.machines.place(name)
        for member in self.attached.dcs:
            address, _, port = member.partition(":")
            places[member] = address, int(port)
        return places

    async def _ports(self, kind: str, places: Mapping[str, tuple[str, int]]) -> tuple[int, ...]:
        """Return the ports to block: PostgreSQL's ports, or for ``dcs-only`` the ports of the DCS.

        That includes the DCS's peer ports, so that a DCS member on the target is cut off too.
        """
        if kind != "dcs-only":
            return tuple(places[node.name][1] for node in self.attached.nodes)
        ports = [places[member][1] for member in self.attached.dcs]
        for host in self.attached.dcs_hosts:
            agent = await self.machines.agent(host)
            for program in self.attached.host(host).units.keys() & DCS_PROGRAMS:
                ports += await agent.ask("listening_ports", which=self.units.selector(host, program))
        return tuple(ports)

    async def _check_addresses(self, addresses: set[str]) -> None:
        """Raise HostError when the nodes replicate over another network than the one that would be cut."""
        streaming = await streaming_addresses(self.cluster)
        if streaming and not streaming & addresses:
            raise HostError(
                f"the standbys stream from {', '.join(sorted(streaming))}; set each node's `address` to its address "
                "on that network"
            )


def check_partition(params: Mapping[str, JSON]) -> None:
    """Raise ConfigError if a partition's options would need firewall rules on machines other than its targets."""
    if params["peers"] != "all" and params["kind"] != "replication-only":
        raise ConfigError(
            "on an attached cluster, the peers parameter of a partition requires kind=replication-only",
            hint="use net_blackhole to cut off specific peers",
        )
    if params["clients"] != "none" or params["kind"] in ("halves", "majority-ring"):
        raise ConfigError(
            "on an attached cluster, a partition can only isolate its targets, and cannot cut off clients"
        )


def cut_rules(cluster: Cluster, injection: Injection, dcs: tuple[str, ...]) -> list[Rule]:
    """Return the rules of a partition or black hole, by host name. Raises ConfigError for unsupported options."""
    params, targets = injection.params, injection.targets
    if injection.fault == "net_blackhole":
        peers = far_ends(cluster, str(params["peers"]))
        peers += dcs if params["peers"] in ("all", "dcs") else ()
        return around(targets, peers, str(params["direction"]), CUT, ports_of(params["ports"]), Packets.DATA)
    check_partition(params)
    nodes = tuple(node.name for node in cluster.spec.nodes)
    hosts = Hosts(nodes, dcs, tuple(name for name in cluster.lab.hosts if name not in nodes), ())
    if params["peers"] != "all":
        peers = tuple(peer for peer in far_ends(cluster, str(params["peers"])) if peer not in targets)
        return around(targets, peers, "both", CUT, hosts.ports(str(params["kind"])))
    return partition(hosts, targets, str(params["kind"]), "none", random.Random(0))


async def answering(agent: RemoteAgentClient, peers: dict[str, Any], timeout_s: float) -> dict[str, Any]:
    """Return the peers that respond when Outlast's agent on a machine connects to them.

    Args:
        peers: The arguments of ``remote_agent.knock`` for each peer, by name.
    """
    results = await asyncio.gather(
        *(agent.ask("knock", timeout_s=timeout_s, **way) for way in peers.values())
    )
    return {
        peer: way
        for (peer, way), result in zip(peers.items(), results, strict=True)
        if result == ("answered" if way["asks"] else "accepted")
    }


async def streaming_addresses(cluster: AttachedServers) -> set[str]:
    """Return the addresses from which the primary sees its standbys connect; none without a primary."""
    if (primary := await cluster.primary()) is None:
        return set()
    return {address for (address,) in await rows(cluster, primary, _STANDBYS) if address}
