"""Partitions or black-holes a pod with one nftables table in its network namespace. Its peers are not changed."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, OutlastError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Effect, Injection
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
    cut_effect,
    require_links,
)
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import Packets
from outlast._internal.lab.net.netlink import encode_batch
from outlast._internal.lab.net.ruleset import cut_table
from outlast._internal.places.attached.faults.network import answering, cut_rules, streaming_addresses
from outlast._internal.places.attached.faults.steps import MachineAction
from outlast._internal.places.kubernetes.cut_peers import (
    API_SERVER,
    DCS,
    PodLink,
    PodPeers,
    api_endpoints,
    is_ipv4,
)
from outlast._internal.places.kubernetes.ephemeral import POLL_S, HeldFault
from outlast._internal.places.kubernetes.ephemeral_fault import EphemeralFault
from outlast._internal.places.kubernetes.kubectl import KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.operator import operator_pods
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.places.kubernetes.pod import Pod

LOG: Final = logging.getLogger("outlast.plugins.kubernetes.pod_cut")

_API_SERVICE: Final = (
    "import os;print(os.environ['KUBERNETES_SERVICE_HOST'],os.environ['KUBERNETES_SERVICE_PORT'])"
)


class PodCut(EphemeralFault):
    """Implements net_partition and net_blackhole for a pod.

    To verify the fault, it probes connections that worked just before the injection.
    """

    probe_s = 2.0

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject kinds of partition that would block traffic between two hosts of which neither is a target."""
        cut_rules(cluster, Injection(self.name, targets, params), (DCS,))

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Look up the fixed addresses, validate the pods' addresses, and start Outlast's agent in the pods."""
        await self._peers()
        await self._check_addresses()
        await super().set_up(cluster, on, params)

    async def check_pod(self, pod: Pod, agent: RemoteAgentClient, params: Mapping[str, JSON]) -> None:
        """Learn the address of the API server's Service, which Kubernetes gives to every container."""
        peers = await self._peers()
        if self.cluster.attached.dcs or self.agents.knows_api_service:
            return
        argv = [(await self.cluster.relay_plan()).python, "-I", "-S", "-c", _API_SERVICE]
        code, output = await agent.ask("run", argv=argv, timeout_s=scaled(10.0))
        address, _, port = output.partition(" ")
        if code or not is_ipv4(address):
            raise UnavailableError(
                f"cannot find the IPv4 address of the API server's Service in {pod.name}: {output}"
            )
        self.agents.peers = replace(peers, dcs=[(address, int(port)), *peers.dcs])
        self.agents.knows_api_service = True

    async def plan(self, target: str, injection: Injection) -> MachineAction:
        """Build the nftables table for the current addresses."""
        pod = await self.running_pod(target)
        await self._check_addresses()
        return self._action(MachineAction(target), pod, await self._links(target, pod, injection))

    async def inject(self, held: HeldFault, action: MachineAction, injection: Injection) -> None:
        """Probe the connections for a baseline, block them, and start tracking the peers' addresses."""
        links = await self._links(action.machine, held.pod, injection)
        probes = _probes(links)
        held.before = await answering(held.agent, probes, scaled(2 * KNOCK_S))
        peers = await self._peers()
        dcs = {peers.dcs_peer(*server) for server in peers.dcs} & probes.keys()
        require_links(held.pod.name, held.before, dcs if self.name == "net_partition" else ())
        await held.do(self._action(action, held.pod, links))
        held.upkeep = asyncio.create_task(self._follow(held, action, injection, links))

    async def prove(self, held: HeldFault) -> Effect:
        """Repeat the baseline probes. The fault is in effect if none of them gets a response."""
        if held.upkeep is not None and held.upkeep.done() and not held.upkeep.cancelled():
            return Effect(False, f"the rules in {held.pod.name} are out of date: {held.upkeep.exception()}")
        reached = await answering(held.agent, dict(held.before), scaled(KNOCK_S))
        return cut_effect(held.pod.name, held.before, reached)

    async def _follow(
        self, held: HeldFault, action: MachineAction, injection: Injection, links: Sequence[PodLink]
    ) -> None:
        """Replace the pod's nftables table whenever a peer's address changes."""
        while held.agent.is_connected:
            await asyncio.sleep(POLL_S)
            try:
                current = await self._links(action.machine, held.pod, injection)
            except OutlastError:
                continue  # keep the current rules until the API server answers again
            if current != links and current:
                held.before = {}  # an old address may be another pod's by now
                await held.do(self._action(action, held.pod, current))
                links, held.before = current, _probes(current)

    async def _links(self, target: str, pod: Pod, injection: Injection) -> list[PodLink]:
        pods = {**await self.cluster.pods(), target: pod}
        rules = cut_rules(self.cluster, injection, (DCS,))
        return (await self._peers()).links(rules, target, pods, usual_ports=self.name == "net_partition")

    def _action(self, planned: MachineAction, pod: Pod, links: Sequence[PodLink]) -> MachineAction:
        if not links:
            raise HostError(
                f"{self.name} would have no effect in {pod.name}: none of the selected peers has an address"
            )
        action, rules = MachineAction(planned.machine, key=planned.key), [link.rule for link in links]
        peers = dict.fromkeys(link.peer for link in links)
        if not (self.cluster.attached.dcs or self.agents.knows_api_service) and any(
            ":" in peer for peer in peers
        ):
            peers["the API server's Service"] = None
        what = "packets" if self.name == "net_partition" else "TCP data"
        action.filter(cut_table(action.key, rules, pod.address), f"{what} exchanged with {', '.join(peers)}")
        action.steps[0]["owned"] = encode_batch(cut_table(action.key, rules, pod.address, owned=True)).hex()
        return action

    async def _peers(self) -> PodPeers:
        if self.agents.peers is None:
            attached, kubectl = self.cluster.attached, self.cluster.kubectl
            external = [(member.split(":")[0], int(member.split(":")[1])) for member in attached.dcs]
            self.agents.peers = PodPeers(
                {node.name: node.port for node in attached.nodes},
                external or await api_endpoints(kubectl),
                await kubectl.items("services"),
                self.cluster.section.service,
                "the DCS" if external else API_SERVER,
                await self._operator_addresses(),
            )
        return self.agents.peers

    async def _operator_addresses(self) -> list[str]:
        """Return the addresses of CloudNativePG's operator.

        A partition must block these addresses too, because the operator does not fail over as long as it can reach a
        healthy primary.
        """
        if self.cluster.section.operator != "cloudnative-pg":
            return []
        try:
            pods = await operator_pods(self.cluster.kubectl)
        except KubectlError as error:
            if error.failure is not KubectlFailure.FORBIDDEN:
                raise
            LOG.warning("note: you may not list pods in all namespaces, so the operator is not cut off")
            return []
        # Skip an operator on the host network: it shares its address with the kubelet, whose probes must get through.
        return [
            pod.address
            for pod in pods
            if is_ipv4(pod.address) and not pod.document["spec"].get("hostNetwork")
        ]

    async def _check_addresses(self) -> None:
        """Raise UnavailableError if the partition would miss a path between the pods or to their DCS."""
        attached, pods = self.cluster.attached, (await self.cluster.pods()).values()
        addresses = {pod.address for pod in pods if pod.address}
        dual_stack = {entry["ip"] for pod in pods for entry in dig(pod.document, "status.podIPs", [])}
        if not all(map(is_ipv4, addresses | dual_stack)):
            raise UnavailableError(f"{self.name} supports only IPv4, but the pods have IPv6 addresses")
        # Patroni keeps each member's state in this annotation if Kubernetes is its DCS.
        is_own_dcs = any("status" in (pod.document["metadata"].get("annotations") or {}) for pod in pods)
        is_elsewhere = attached.manager != "none" and self.cluster.section.operator != "cloudnative-pg"
        if self.name == "net_partition" and is_elsewhere and not is_own_dcs and not attached.dcs:
            raise UnavailableError(
                f"{attached.manager} stores its state outside Kubernetes, but the cluster file does not list its DCS",
                hint="list the address that the pods use for each DCS member, for example `dcs: [10.96.0.5:2379]`",
            )
        if self.agents.knows_streaming:
            return  # the check below has passed before; repeating it opens connections and delays the fault
        streaming = {
            address for address in await streaming_addresses(self.cluster) if not address.startswith("127.")
        }
        if streaming and not streaming & addresses:
            raise UnavailableError(
                f"the standbys stream from {', '.join(sorted(streaming))}, which are not pod addresses, so Outlast "
                "cannot distinguish them from clients"
            )
        self.agents.knows_streaming = bool(streaming)


def _probes(links: Sequence[PodLink]) -> dict[str, Any]:
    """Return, for each peer, the arguments with which ``remote_agent.knock`` probes the peer's TCP port.

    If the rules drop only data and let connections open, a probe must send a request and wait for the reply. Only
    PostgreSQL answers that request, so the other peers are left out if there is a PostgreSQL peer.
    """
    probes = {
        link.peer: {
            "address": link.server[0],
            "port": link.server[1],
            "asks": link.rule.packets is Packets.DATA,
        }
        for link in links
        if link.server
    }
    asked = {peer: way for peer, way in probes.items() if way["asks"] and not {":", "/"} & set(peer)}
    return asked or probes
