"""The addresses by which a pod reaches its peers and its DCS, and the firewall rules that block that traffic."""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.ruleset import ANY_SERVER, pairs
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod

DCS: Final = "dcs"
"""The name that stands for the DCS in a rule. It means the API server, or all members of an external DCS."""
API_SERVER: Final = "the API server"
OPERATOR: Final = "the operator"

Server = tuple[str, int]
"""An address and a port."""


@dataclass(frozen=True, slots=True)
class PodLink:
    """One direction of traffic to block between a pod and a peer.

    Attributes:
        rule: The firewall rule, with addresses instead of names.
        server: The peer's address and port, for testing whether the link is blocked. None if it cannot be tested.
    """

    peer: str
    rule: Rule
    server: Server | None


@dataclass(frozen=True, slots=True)
class PodPeers:
    """The stable addresses and ports of a pod's peers. Pod addresses are left out: they can change during a fault.

    Attributes:
        ports: PostgreSQL's port in each node's pod.
        services: The namespace's Services. Inside the pod, a packet to a Service still has the Service's
            address, not a peer's.
        primary_service: The name of the Service that routes to the primary. That Service may lack a selector.
        dcs_name: The name of the DCS in messages.
        operator: The addresses of a Kubernetes operator that polls the pods for their state. A rule that blocks the
            DCS blocks these addresses too, unless the user limited the rule to certain ports.
    """

    ports: Mapping[str, int]
    dcs: Sequence[Server]
    services: Sequence[Mapping[str, Any]] = ()
    primary_service: str = ""
    dcs_name: str = API_SERVER
    operator: Sequence[str] = ()

    def dcs_peer(self, address: str, port: int) -> str:
        """Return the name of one DCS endpoint."""
        return f"{self.dcs_name} at {address}:{port}"

    def links(
        self, rules: Sequence[Rule], target: str, pods: Mapping[str, Pod], *, usual_ports: bool
    ) -> list[PodLink]:
        """Return the links of the node ``target`` to block, by replacing the names in ``rules`` with addresses.

        Args:
            usual_ports: Whether the rules' ports are defaults rather than the user's choice. If so, this cluster's
                actual ports replace them.
        """
        links = []
        for rule in rules:
            for is_sent in (True, False):
                peers = [pair[is_sent] for pair in pairs(rule) if pair[not is_sent] == target]
                for peer, address, port, ports in self._ends(rule, peers, target, pods, usual_ports):
                    ends = (pods[target].address, address) if is_sent else (address, pods[target].address)
                    cut = replace(rule, sources=ends[:1], destinations=ends[1:], ports=ports)
                    can_probe = address != ANY_SERVER and peer != OPERATOR and (not ports or port in ports)
                    links.append(PodLink(peer, cut, (address, port) if can_probe else None))
        return links

    def _ends(
        self, rule: Rule, peers: list[str], target: str, pods: Mapping[str, Pod], usual_ports: bool
    ) -> Iterator[tuple[str, str, int, tuple[int, ...]]]:
        """Yield (name, address, server port, ports to block) for each remote end. No ports means all ports."""
        ports = tuple(sorted(set(self.ports.values()))) if rule.ports and usual_ports else rule.ports
        nodes = [peer for peer in peers if peer in pods and pods[peer].address]
        for node in nodes:
            yield node, pods[node].address, self.ports[node], ports
        if DCS in peers:
            # Block only the DCS's port, not the whole address. The kubelet's probes must still reach the pod, and they
            # may come from the API server's address.
            for address, port in self.dcs:
                if usual_ports or not ports or port in ports:
                    yield self.dcs_peer(address, port), address, port, (port,)
            if usual_ports or not ports:
                for address in self.operator:
                    yield OPERATOR, address, 0, ()
        is_alone = set(self.ports) <= {target, *peers}
        for service in self.services:
            name, spec = service["metadata"]["name"], service["spec"]
            selector = (spec.get("selector") or {}).items()
            selects = bool(selector) and any(selector <= pods[node].labels.items() for node in nodes)
            if is_ipv4(spec.get("clusterIP", "")) and (
                selects or (is_alone and name == self.primary_service)
            ):
                for exposed in spec.get("ports") or ():
                    if not ports or {exposed["port"], exposed.get("targetPort")} & set(ports):
                        yield f"service/{name}", spec["clusterIP"], exposed["port"], (exposed["port"],)


def is_ipv4(address: str) -> bool:
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(address).version == 4
    return False


async def api_endpoints(kubectl: Kubectl) -> list[Server]:
    """Return the API server's endpoints. Raises UnavailableError.

    Patroni may connect to these endpoints directly, and so bypass the API server's Service.

    A role that is limited to one namespace may be unable to read the endpoints. The API's discovery document then
    provides one endpoint. Because there may be others, the wildcard address ``ANY_SERVER`` is added with the same port.
    """
    try:
        listed = await kubectl.raw(
            "get", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
        )
        return [
            (address, port["port"])
            for endpoint in listed["endpoints"]
            for address in endpoint["addresses"]
            for port in listed["ports"]
            if is_ipv4(address)
        ]
    except KubectlError as error:
        if error.failure not in (KubectlFailure.FORBIDDEN, KubectlFailure.NOT_FOUND):
            raise
    servers: list[Server] = []
    for shown in (await kubectl.raw("get", "/api")).get("serverAddressByClientCIDRs") or ():
        address, _, port = shown["serverAddress"].rpartition(":")
        if port.isdecimal():
            servers += [
                (peer, int(port)) for peer in (address, ANY_SERVER) if peer == ANY_SERVER or is_ipv4(peer)
            ]
    if not servers:
        raise UnavailableError(
            "cannot find the API server's endpoints, so a partition might not block them",
            hint="grant get permission on the EndpointSlice 'kubernetes' in the default namespace",
        )
    return servers
