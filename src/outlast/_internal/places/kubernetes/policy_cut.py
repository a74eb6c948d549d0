"""Partitions a pod from its peers with a NetworkPolicy, for a user who is not allowed to add ephemeral containers."""

from __future__ import annotations

import asyncio
import contextlib
import random
import secrets
from collections.abc import Mapping
from typing import Any, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.drill.faults.base import Effect, Fault, Injection
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
    cut_effect,
)
from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.network import answering
from outlast._internal.places.kubernetes import janitor
from outlast._internal.places.kubernetes.cluster import KubernetesCluster
from outlast._internal.places.kubernetes.cut_peers import api_endpoints
from outlast._internal.places.kubernetes.ephemeral import START_TIMEOUT_S, ContainerUse
from outlast._internal.places.kubernetes.fence import other_policies
from outlast._internal.places.kubernetes.kubectl import KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_cut import PodCut
from outlast._internal.places.kubernetes.policy_probe import (
    ECHO_SERVER,
    ENFORCE_S,
    PROBE_LABEL,
    applied,
    cuts_open_connections,
    policy_document,
)
from outlast._internal.places.kubernetes.relay_manifest import relay_manifest

_NO_ACCESS: Final = (KubectlFailure.UNREACHABLE, KubectlFailure.UNAUTHORIZED)

_POLL_S: Final = 0.5
_ISOLATE: Final = {"kind": "isolate", "clients": "none", "peers": "all"}


def pod_partition(kind: Fault, cluster: KubernetesCluster) -> Fault:
    """Return the partition fault. It uses a NetworkPolicy if Kubernetes has rejected ephemeral containers."""
    refusal = cluster.ephemeral.refusals.get(ContainerUse.NETWORK)
    return PodCut(kind, cluster) if refusal is None else PolicyCut(kind, cluster, refusal)


class PolicyCut(Fault):
    """Isolates a pod with a NetworkPolicy, once a probe has shown that policies cut open connections.

    Args:
        refusal: Why Kubernetes rejected the ephemeral container.
    """

    probe_s = 2.0

    def __init__(self, kind: Fault, cluster: KubernetesCluster, refusal: str) -> None:
        self.name, self._cluster, self._refusal = kind.name, cluster, refusal
        self._kubectl, self._state = cluster.kubectl, cluster.ephemeral.policies

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why neither an ephemeral container nor a NetworkPolicy can be used, or None.

        The result is always None until ``set_up`` has tested whether policies work.
        """
        return self._refused(self._state.problem).message if self._state.problem else None

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject every kind of partition except isolation from all peers."""
        if any(params[key] != value for key, value in _ISOLATE.items()):
            raise self._refused("it can only isolate a pod from all peers")

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Test whether NetworkPolicies work, unless that is already known. Raises UnavailableError if they do not."""
        if not self._state.problem and self._state.witness is None:
            try:
                self._state.problem = await self._probe()
            except (UnavailableError, HostError) as error:
                if isinstance(error, KubectlError) and error.failure in _NO_ACCESS:
                    # Do not report the fault as unavailable. A suite would skip the fault, and could then pass only
                    # because the Kubernetes API server is down.
                    raise HostError(error.message, hint=error.hint) from error
                self._state.problem = error.message
        if self._state.problem:
            raise self._refused(self._state.problem)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Build the NetworkPolicy for each target."""
        pods, policies = await self._cluster.pods(), {}
        for target in targets:
            label = self._own_label(target, pods)
            peers = [pod.labels.get(label, "") for name, pod in pods.items() if name != target]
            policies[target] = policy_document({label: pods[target].labels[label]}, {label: peers})
        means: list[JSON] = [f"NetworkPolicy {policy['metadata']['name']}" for policy in policies.values()]
        details: dict[str, Any] = {"policies": policies, "mechanisms": means}
        return Injection(self.name, targets, params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Create the policies, and wait until the network plugin has applied them."""
        await self.set_up(cluster, "", injection.params)
        assert self._state.witness is not None
        if len(await self._reached(injection, scaled(4 * KNOCK_S))) < len(injection.targets):
            raise HostError(f"{', '.join(injection.targets)} was already unreachable before the partition")
        for policy in _policies(injection):
            stack = self._state.in_force[policy["metadata"]["name"]] = contextlib.AsyncExitStack()
            await stack.enter_async_context(applied(self._kubectl, policy, self._state.witness[0]))
        deadline = scaled_deadline_ns(ENFORCE_S)
        while await self._reached(injection, scaled(KNOCK_S)) and now_ns() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(KNOCK_S / 5)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the targets are unreachable from Outlast's probe pod, which the policies block like a peer."""
        reached = await self._reached(injection, scaled(KNOCK_S))
        return cut_effect("a probe pod that the NetworkPolicy treats as a peer", injection.targets, reached)

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Delete the policies."""
        for name in (policy["metadata"]["name"] for policy in _policies(injection)):
            if stack := self._state.in_force.pop(name, None):
                await stack.aclose()
            else:
                await self._kubectl.delete("networkpolicy", name)

    def _refused(self, problem: str) -> UnavailableError:
        return UnavailableError(f"{self._refusal}. A NetworkPolicy cannot be used instead: {problem}")

    def _own_label(self, target: str, pods: Mapping[str, Pod]) -> str:
        """Return the key of a label in which every pod carries its own name.

        Such a label selects exactly one pod, and still selects it after the pod is recreated.
        """
        if target not in pods or len(pods) < len(self._cluster.attached.nodes):
            raise HostError("a pod is missing, so the NetworkPolicy cannot select it")
        for key in pods[target].labels:
            if all(pod.labels.get(key) == pod.name for pod in pods.values()):
                return key
        raise self._refused("the pods have no label that contains the pod name")

    async def _reached(self, injection: Injection, timeout_s: float) -> dict[str, Any]:
        assert self._state.witness is not None
        pods, attached = await self._cluster.pods(), self._cluster.attached
        ways = {
            target: {"address": pods[target].address, "port": attached.node(target).port, "asks": False}
            for target in injection.targets
            if target in pods and pods[target].address
        }
        return await answering(self._state.witness[1], ways, timeout_s)

    async def _probe(self) -> str:
        """Test whether NetworkPolicies cut open connections. Return "" if they do, or else why they cannot be used.

        On success, one test pod is kept running as the ``witness``, from which partitions are verified later.
        """
        if others := await other_policies(self._kubectl):
            return (
                f"the namespace already has the policy {others[0]['metadata']['name']}, and a new policy cannot deny "
                "traffic that an existing one allows"
            )
        machines = {pod.document["status"].get("hostIP") for pod in (await self._cluster.pods()).values()}
        if machines & {address for address, _port in await api_endpoints(self._kubectl)}:
            return (
                "a database pod shares its node with the API server, and a NetworkPolicy cannot isolate a pod from "
                "its own node"
            )
        await self._kubectl.create(policy_document({PROBE_LABEL: "none"}, {}), "--dry-run=server")
        python = (await self._cluster.relay_plan()).python
        async with contextlib.AsyncExitStack() as kept, contextlib.AsyncExitStack() as passing:
            names = [await self._create_pod(stack) for stack in (passing, kept)]
            inside, witness = [await self._running(name) for name in names]
            if not await cuts_open_connections(self._kubectl, python, inside, witness):
                return f"open connections still worked {ENFORCE_S:g} s after a test policy denied them"
            access = MachineAccess(self._kubectl.exec_argv(witness.name), python)
            agent = await RemoteAgentClient.start(witness.name, access)
            kept.push_async_callback(agent.close)
            self._cluster.ephemeral.clean_up.push_async_exit(kept.pop_all())
        self._state.witness = witness, agent
        return ""

    async def _create_pod(self, stack: contextlib.AsyncExitStack) -> str:
        """Create a test pod that runs an echo server, and return its name. Closing ``stack`` deletes the pod."""
        name = f"outlast-probe-{secrets.token_hex(4)}"
        document = relay_manifest(name, await self._cluster.relay_plan())
        document["metadata"]["labels"] = {**document["metadata"]["labels"], PROBE_LABEL: name}
        document["spec"]["containers"][0]["command"][-1] = ECHO_SERVER
        delete = "delete", "pod", name, "--ignore-not-found", "--wait=false", "--grace-period=0", "--force"
        undo = janitor.register(f"delete the pod {name}", self._kubectl.argv(*delete))

        async def remove() -> None:
            await self._kubectl.run(*delete)
            undo.dismiss()

        stack.push_async_callback(remove)
        await self._kubectl.create(document)
        return name

    async def _running(self, name: str) -> Pod:
        deadline = scaled_deadline_ns(START_TIMEOUT_S)
        while (pod := Pod.of(await self._kubectl.get("pod", name))).phase != "Running" or not pod.address:
            if pod.phase == "Failed" or now_ns() > deadline:
                raise HostError(f"the probe pod {name} did not start: {pod.waiting_reason or pod.phase}")
            await asyncio.sleep(_POLL_S)
        return pod


def _policies(injection: Injection) -> list[dict[str, Any]]:
    policies: Any = injection.details["policies"]
    return [policies[target] for target in injection.targets]
