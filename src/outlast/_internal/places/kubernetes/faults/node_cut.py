"""The faults node_partition and kubelet_partition, which add an nftables table to a Kubernetes node.

The table is in the node's own network namespace. It is created by an agent, a helper process that Outlast runs on
the node. The agent removes the table if it loses its connection to Outlast, so neither fault can leave a node cut
off.
"""

from __future__ import annotations

import random
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults.base import Effect, End, Injection, Param, flag
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
)
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.base import CUT, Rule
from outlast._internal.lab.net.netlink import NetlinkMessage, encode_batch
from outlast._internal.lab.net.ruleset import ANY_SERVER, cut_table, silence_table
from outlast._internal.places.kubernetes.cut_peers import Server, api_endpoints, is_ipv4
from outlast._internal.places.kubernetes.ephemeral import ContainerUse, HeldFault
from outlast._internal.places.kubernetes.faults.base import KubernetesFault, in_kubernetes
from outlast._internal.places.kubernetes.operators.base import dig
from outlast._internal.results.history.history import Ending

if TYPE_CHECKING:
    from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
    from outlast._internal.places.kubernetes.cluster import KubernetesCluster

_CONTROL_PLANE: Final = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
_LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


def is_control_plane(node: Mapping[str, Any]) -> bool:
    """Return whether a Node object runs a part of the control plane."""
    return not dig(node, "metadata.labels", {}).keys().isdisjoint(_CONTROL_PLANE)


@dataclass(frozen=True, slots=True)
class _NodeNetwork:
    """A node's address, the port of its kubelet, and the API server's endpoints."""

    address: str
    kubelet_port: int
    api: Sequence[Server]


class NodeCut(KubernetesFault):
    """Filters the packets of the node on which the target's pod runs. ``drops`` describes those packets."""

    drops: str

    @abstractmethod
    def _table(self, key: str, node: _NodeNetwork, *, owned: bool) -> list[NetlinkMessage]:
        """Return the batch that creates the table."""

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Prepare the target's Kubernetes node before the workload starts.

        Outlast's relay pod, which forwards the clients' connections, is moved off that node. The agent that will
        create the nftables table is then started on the node.
        """
        rng = random.Random(0)
        injection = await self.prepare(cluster, await resolve(on, cluster, rng), params, rng)
        await _agent(in_kubernetes(cluster), _machine(injection))

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the nftables table. The targets are extended to every database pod on the same Kubernetes node."""
        # Imported lazily, because listing the faults needs neither the discovery code nor a database driver.
        from outlast._internal.places.attached.faults.steps import MachineAction
        from outlast._internal.places.kubernetes.neighbors import check_neighbors

        attached = in_kubernetes(cluster)
        pods = await attached.pods()
        machines = {pods[target].node for target in targets if target in pods} - {""}
        if len(machines) != 1:
            raise HostError(f"{self.name} needs targets whose pods run on one Kubernetes node")
        (machine,) = machines
        hit = {node: pod.uid for node, pod in pods.items() if pod.node == machine}
        network, action = await self._network(attached, machine), MachineAction(machine)
        allowed = attached.section.drain_may_affect
        neighbors = await check_neighbors(attached.kubectl, machine, hit.values(), allowed, self.name)
        action.filter(self._table(action.key, network, owned=False), self.drops)
        action.steps[0]["owned"] = encode_batch(self._table(action.key, network, owned=True)).hex()
        details: dict[str, Any] = {
            "machine": machine,
            "key": action.key,
            "steps": action.steps,
            "undo": action.undo,
            "api": [list(server) for server in network.api],
            "mechanisms": [f"on the node {machine}, drop {self.drops}", neighbors],
        }
        return Injection(self.name, tuple(hit), params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Check that the node reaches the API server, and create the table."""
        attached, details = in_kubernetes(cluster), injection.details
        agent = await _agent(attached, _machine(injection))
        if not await _reaches_api(agent, injection, 4 * KNOCK_S):
            raise HostError(
                f"the node {agent.name} cannot reach the API server's endpoints even before the fault"
            )
        attached.ephemeral.held[str(details["key"])] = HeldFault(
            (await attached.pods())[injection.targets[0]], agent
        )
        await agent.ask("do", key=details["key"], steps=details["steps"], undo=details["undo"])

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the node no longer reaches the API server, and note when its kubelet last did."""
        held = _held(cluster, injection)
        if await _reaches_api(held.agent, injection, KNOCK_S):
            return Effect(False, f"the node {held.agent.name} can still reach the API server")
        held.before.setdefault("heartbeat", await _heartbeat(in_kubernetes(cluster), held.agent.name))
        return Effect(True, f"the node {held.agent.name} can no longer reach the API server")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if the agent was lost or the kubelet renewed its Lease.

        The kubelet can still renew its Lease if it reaches the API server at an address that is not blocked.
        """
        held = _held(cluster, injection)
        if not held.agent.is_connected:
            return End(Ending.LEAKED, f"the connection to the agent on {held.agent.name} was lost")
        if await _heartbeat(in_kubernetes(cluster), held.agent.name) != held.before.get("heartbeat"):
            return End(Ending.LEAKED, f"the kubelet on {held.agent.name} still reaches the API server")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Remove the nftables table.

        Raises HostError if the connection to the node's agent was lost, because the fault then ended early.
        """
        key = str(injection.details["key"])
        if held := in_kubernetes(cluster).ephemeral.held.pop(key, None):
            await held.agent.ask("undo", key=key)

    async def _network(self, cluster: KubernetesCluster, machine: str) -> _NodeNetwork:
        node, api = await cluster.kubectl.get("node", machine), await api_endpoints(cluster.kubectl)
        own = [entry["address"] for entry in node["status"]["addresses"] if entry["type"] == "InternalIP"]
        if is_control_plane(node) or any(address in own for address, _port in api):
            raise UnavailableError(
                f"{self.name} was refused: the node {machine} is part of the control plane"
            )
        if not (address := next(filter(is_ipv4, own), "")):
            raise UnavailableError(
                f"{self.name} supports only IPv4, but the node {machine} has no such address"
            )
        known = [server for server in api if server[0] != ANY_SERVER]
        return _NodeNetwork(address, dig(node, "status.daemonEndpoints.kubeletEndpoint.Port"), known)


class NodePartition(NodeCut):
    """Cuts a Kubernetes node off the network, so that the rest of Kubernetes considers the node lost."""

    name = "node_partition"
    about = "drop all traffic of a pod's node, which affects every pod there (Kubernetes)"
    drops = "all packets, except those of connections to the kubelet"
    params = (Param("kill", False, "", "also kill PostgreSQL there, as a power failure would"),)

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Prepare the node. If ``kill`` is set, also start the helpers that will kill PostgreSQL in the pods."""
        await super().set_up(cluster, on, params)
        if flag(params, "kill"):
            await _process_agents(in_kubernetes(cluster), await resolve(on, cluster, random.Random(0)))

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Cut the node off, and then kill PostgreSQL if ``kill`` is set.

        In this order, no peer receives a TCP reset from the killed server, just as in a power failure.
        """
        kills = flag(injection.params, "kill")
        agents = await _process_agents(in_kubernetes(cluster), injection.targets) if kills else []
        await super().act(cluster, injection)
        for agent in agents:
            try:
                await agent.ask("do", key="kill", steps=[{"signal": "SIGKILL", "to": "postgres"}], undo=[])
            except HostError:
                if agent.is_connected:  # otherwise the agent died with PostgreSQL's container
                    raise

    def _table(self, key: str, node: _NodeNetwork, *, owned: bool) -> list[NetlinkMessage]:
        # Keep the kubelet's port open, because Outlast reaches its agent on this node through the kubelet.
        return silence_table(key, [node.kubelet_port], owned=owned)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the node is cut off, and that its database pods are too.

        The pods need their own check, because a network plugin that uses eBPF can bypass the node's filter.
        """
        effect = await super().effective(cluster, injection)
        if not effect.bit:
            return effect
        for server in await in_kubernetes(cluster).look():
            if server.name in injection.targets and server.survey:
                return Effect(
                    False, f"{server.name} still accepts connections: its packets bypass the node's filter"
                )
        return Effect(True, f"{effect.words}, and {', '.join(injection.targets)} accepts no connections")


class KubeletPartition(NodeCut):
    """Cuts a kubelet off from the API server. Kubernetes considers the node lost, but its pods reach everything."""

    name = "kubelet_partition"
    about = "cut the kubelet of a pod's node off from the API server, but not the pods (Kubernetes)"
    drops = "the packets that the node itself sends to the API server"

    def _table(self, key: str, node: _NodeNetwork, *, owned: bool) -> list[NetlinkMessage]:
        # The table filters before masquerading (SNAT), so the pods' packets keep their source and do not match.
        rules = [Rule((node.address,), (address,), CUT, ports=(port,)) for address, port in node.api]
        return cut_table(key, rules, node.address, owned=owned)


async def _agent(cluster: KubernetesCluster, machine: str) -> RemoteAgentClient:
    """Return Outlast's helper process on a Kubernetes node, starting it if necessary.

    The helper runs until the current command releases its lock on the cluster.
    """
    from outlast._internal.places.kubernetes.faults.node_agent import (
        node_agent,  # lazy: listing the faults does not need this module
    )

    agents = cluster.ephemeral
    await cluster.move_relay_from([machine])
    if machine not in agents.on_nodes:
        started = node_agent(cluster.kubectl, await cluster.relay_plan(), machine)
        agents.on_nodes[machine] = await agents.clean_up.enter_async_context(started)
        agents.clean_up.callback(agents.on_nodes.pop, machine)
    return agents.on_nodes[machine]


async def _process_agents(cluster: KubernetesCluster, nodes: Sequence[str]) -> list[RemoteAgentClient]:
    pods = await cluster.pods()
    return [await cluster.ephemeral.agent(pods[node], ContainerUse.PROCESS) for node in nodes]


def _machine(injection: Injection) -> str:
    return str(injection.details["machine"])


def _held(cluster: Cluster, injection: Injection) -> HeldFault:
    return in_kubernetes(cluster).ephemeral.held[str(injection.details["key"])]


async def _reaches_api(agent: RemoteAgentClient, injection: Injection, timeout_s: float) -> bool:
    servers: Any = injection.details["api"]
    for address, port in servers:
        knocked = await agent.ask(
            "knock", address=address, port=port, timeout_s=scaled(timeout_s), asks=False
        )
        if knocked == "accepted":
            return True
    return False


async def _heartbeat(cluster: KubernetesCluster, machine: str) -> str:
    """Return when a node's kubelet last renewed its Lease."""
    return str(dig(await cluster.kubectl.raw("get", f"{_LEASES}/{machine}"), "spec.renewTime"))
