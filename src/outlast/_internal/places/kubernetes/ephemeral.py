"""Runs Outlast's remote agents in ephemeral containers of the database pods.

A pod gets two kinds of container, one for network faults and one for process faults, each with only the
privileges that it needs. The network container does not join the database's process namespace, so a partition
survives a restart of the database container.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import json
import secrets
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, Protocol

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.hosts.attached.transport import MachineAccess, RemoteAgentClient
from outlast._internal.places.kubernetes import keeper
from outlast._internal.places.kubernetes.kubectl import KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.policy_probe import PolicyState

if TYPE_CHECKING:
    from outlast._internal.places.attached.faults.steps import MachineAction
    from outlast._internal.places.kubernetes.cut_peers import PodPeers
    from outlast._internal.places.kubernetes.kubectl import Kubectl
    from outlast._internal.places.kubernetes.relay_manifest import RelayPlan
    from outlast._internal.places.kubernetes.spec import KubernetesSection

IDLE_S: Final = 300
"""How long a container keeps running after its last agent exits, so that the next run can reuse it."""
START_TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.2
_HOPELESS: Final = frozenset(
    {
        "CreateContainerConfigError",
        "CreateContainerError",
        "ErrImageNeverPull",
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "RunContainerError",
    }
)


class ContainerUse(StrEnum):
    """What an ephemeral container is for."""

    NETWORK = "network"
    PROCESS = "process"

    @property
    def capabilities(self) -> list[str]:
        """The Linux capabilities that the container needs."""
        return ["NET_ADMIN"] if self is ContainerUse.NETWORK else ["KILL", "SYS_PTRACE"]

    @property
    def journal_folder(self) -> str:
        """The directory for the agents' undo journals. A pod's /dev/shm outlives its containers."""
        return f"/dev/shm/outlast-{self}"


USES: Final = {
    "net_blackhole": ContainerUse.NETWORK,
    "net_partition": ContainerUse.NETWORK,
    "process_kill": ContainerUse.PROCESS,
    "process_pause": ContainerUse.PROCESS,
}


class DatabasePods(Protocol):
    """The part of ``KubernetesCluster`` that the agents use."""

    kubectl: Kubectl
    section: KubernetesSection

    async def pods(self) -> dict[str, Pod]:
        """Return the current pods, by node name."""
        ...

    async def relay_plan(self) -> RelayPlan:
        """Return the settings of Outlast's relay pod. Ephemeral containers use the same image and Python."""
        ...


@dataclass(slots=True)
class HeldFault:
    """A fault that is active in one pod, or on its Kubernetes node.

    Attributes:
        pod: The pod's state at the time of the injection.
        keys: The keys of the agent's undo journals for this fault.
        before: The baseline against which the fault's effect is verified.
        upkeep: The task that keeps the fault up to date, for example when a peer's address changes.
    """

    pod: Pod
    agent: RemoteAgentClient
    keys: list[str] = field(default_factory=list)
    before: dict[str, Any] = field(default_factory=dict)
    upkeep: asyncio.Task[None] | None = None

    async def do(self, action: MachineAction) -> None:
        """Make the agent run an action's steps, and record the key with which to undo them."""
        self.keys.append(key := f"{action.key}-{len(self.keys)}")
        await self.agent.ask("do", key=key, steps=action.steps, undo=action.undo)


class EphemeralAgents:
    """The agents of one Outlast command, and the state that its faults share.

    Attributes:
        refusals: Why Kubernetes rejects each kind of container. ``survey`` fills it in.
        held: The active faults, each under the ``key`` of the ``MachineAction`` that injected it.
        on_nodes: The agents that run in a Kubernetes node's network namespace, by the name of that node.
        peers: The addresses that partitions block, or None until the first partition looks them up.
        knows_api_service: Whether ``peers`` includes the API server's Service, whose address is read from
            inside a container.
        knows_streaming: Whether Outlast has confirmed that the standbys stream from the pods' own addresses.
        policies: The state of partitions made with a NetworkPolicy. That is the fallback if Kubernetes rejects the
            ephemeral container for network faults.
        clean_up: Additional cleanup that ``close`` runs.
    """

    def __init__(self, cluster: DatabasePods) -> None:
        self._cluster = cluster
        self._agents: dict[tuple[str, ContainerUse], RemoteAgentClient] = {}
        self._starting: dict[tuple[str, ContainerUse], asyncio.Lock] = defaultdict(asyncio.Lock)
        self._surveyed: set[ContainerUse] = set()
        self.refusals: dict[ContainerUse, str] = {}
        self.held: dict[str, HeldFault] = {}
        self.on_nodes: dict[str, RemoteAgentClient] = {}
        self.peers: PodPeers | None = None
        self.knows_api_service = self.knows_streaming = False
        self.policies = PolicyState()
        self.clean_up = contextlib.AsyncExitStack()

    async def survey(self, *uses: ContainerUse) -> None:
        """Check with a server-side dry run whether each kind of container is accepted.

        Each kind is checked only once. Raises KubectlError.
        """
        if not (new := set(uses) - self._surveyed):
            return
        pod = next((pod for pod in (await self._cluster.pods()).values() if not pod.terminating), None)
        if pod is None:
            return

        async def ask(use: ContainerUse) -> None:
            try:
                await self._add(pod, use, "--dry-run=server")
            except ContainerRefusedError as error:
                self.refusals[use] = error.message

        await asyncio.gather(*map(ask, new))
        self._surveyed |= new

    async def agent(self, pod: Pod, use: ContainerUse) -> RemoteAgentClient:
        """Return a pod's agent. A container is added unless one is running. Raises UnavailableError, HostError."""
        key = pod.uid, use
        async with self._starting[key]:
            if key in self._agents and not self._agents[key].is_connected:
                await self._agents.pop(key).close()
            if key not in self._agents:
                self._agents[key] = await self._start(pod, use)
                try:
                    await self._agents[key].ask("recover")
                except HostError:
                    await self._agents.pop(key).close()
                    raise
            return self._agents[key]

    async def close(self) -> None:
        """Stop all agents. Each one undoes the faults that are still active."""
        for held in self.held.values():
            if held.upkeep is not None:
                held.upkeep.cancel()
        self.held.clear()
        self.peers, self.knows_api_service, self.knows_streaming = None, False, False
        agents, self._agents = self._agents, {}
        policies, self.policies = self.policies, PolicyState()
        async with self.clean_up:
            for policy in policies.in_force.values():
                self.clean_up.push_async_exit(policy)
            await asyncio.gather(*(agent.close() for agent in agents.values()))

    async def _start(self, pod: Pod, use: ContainerUse) -> RemoteAgentClient:
        if running := _running(pod, use):
            try:
                return await self._enter(pod, running, use)
            except HostError:
                # Add a new container only if the old one has just exited. If the old one still runs, a new one would
                # fail in the same way.
                current = Pod.of(await self._cluster.kubectl.get("pod", pod.name))
                if _running(current, use) == running:
                    raise
        name = await self._add(pod, use)
        await self._wait_until_running(pod, name, (await self._cluster.relay_plan()).image_name)
        return await self._enter(pod, name, use)

    async def _enter(self, pod: Pod, container: str, use: ContainerUse) -> RemoteAgentClient:
        via = self._cluster.kubectl.exec_argv(pod.name, container)
        python = (await self._cluster.relay_plan()).python
        access = MachineAccess(via, python, journal_folders=(use.journal_folder, "/tmp"))
        return await RemoteAgentClient.start(pod.name, access)

    async def _add(self, pod: Pod, use: ContainerUse, *options: str) -> str:
        """Add a container and return its name. Raises ContainerRefusedError, KubectlError."""
        database = pod.container(self._cluster.section.container)
        if pod.document["spec"].get("hostNetwork" if use is ContainerUse.NETWORK else "hostPID"):
            raise ContainerRefusedError(
                f"{pod.name} shares its node's {use} namespace, so the fault would affect the entire node"
            )
        relay = await self._cluster.relay_plan()
        container = container_document(use, relay.image_name, relay.python, database)
        patch = {"metadata": {"uid": pod.uid}, "spec": {"ephemeralContainers": [container]}}
        how = "--subresource=ephemeralcontainers", "--type=strategic", f"--patch={json.dumps(patch)}"
        try:
            await self._cluster.kubectl.run("patch", "pod", pod.name, *how, *options)
        except KubectlError as error:
            if reason := refusal(error, use):
                raise ContainerRefusedError(reason) from error
            raise
        return str(container["name"])

    async def _wait_until_running(self, pod: Pod, name: str, image: str) -> None:
        deadline = scaled_deadline_ns(START_TIMEOUT_S)
        while True:
            current = next(
                (
                    candidate
                    for candidate in (await self._cluster.pods()).values()
                    if candidate.uid == pod.uid
                ),
                None,
            )
            if current is None or current.terminating:
                raise HostError(f"{pod.name} was deleted before its ephemeral container started")
            state = _states(current).get(name, {})
            if "running" in state:
                return
            told = state.get("terminated") or state.get("waiting") or {}
            if "terminated" in state or told.get("reason") in _HOPELESS or now_ns() > deadline:
                why = ": ".join(filter(None, (told.get("reason"), told.get("message")))) or "timed out"
                raise UnavailableError(
                    f"the ephemeral container {name} of {pod.name} did not start from {image}: {why}",
                    hint="set kubernetes.relay_image to an image with Python 3.9 that this pod can pull",
                )
            await asyncio.sleep(POLL_S)


class ContainerRefusedError(UnavailableError):
    """A pod cannot be given the ephemeral container."""


def container_document(
    use: ContainerUse, image: str, python: str, database: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the spec of a new ephemeral container. ``database`` is the spec of the PostgreSQL container."""
    lent = database.get("env", ()) if image == database["image"] else ()
    program = [python, "-I", "-S", "-B", "-c", inspect.getsource(keeper)]
    return {
        "name": f"outlast-{use}-{secrets.token_hex(3)}",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "env": [
            variable
            for variable in lent
            if variable["name"] in ("PATH", "LD_LIBRARY_PATH") and "value" in variable
        ],
        "workingDir": "/",
        "command": [*program, str(IDLE_S), use.journal_folder, str(use)],
        "securityContext": {
            "runAsUser": 0,  # a non-root user would not get the added capabilities
            "runAsNonRoot": False,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"], "add": use.capabilities},
        },
        **({"targetContainerName": database["name"]} if use is ContainerUse.PROCESS else {}),
    }


def refusal(error: KubectlError, use: ContainerUse) -> str | None:
    """Return why a container was refused, or None if the error is not a refusal."""
    needs = f"it requires an ephemeral container that runs as root with {' and '.join(use.capabilities)}"
    if error.failure is KubectlFailure.POD_SECURITY:
        return f"{needs}, but the namespace's Pod Security level is not privileged"
    if error.failure is KubectlFailure.FORBIDDEN and " cannot " in error.detail:
        return f"{needs}, but your role does not allow get and patch on pods/ephemeralcontainers"
    if error.failure is KubectlFailure.FORBIDDEN or "denied" in error.detail:
        return f"{needs}, which the cluster rejected: {error.detail}"
    return None


def _states(pod: Pod) -> dict[str, Mapping[str, Any]]:
    statuses = (pod.document.get("status") or {}).get("ephemeralContainerStatuses") or ()
    return {status["name"]: status.get("state") or {} for status in statuses}


def _running(pod: Pod, use: ContainerUse) -> str:
    """Return the name of Outlast's running container for this use, or ""."""
    ours = (name for name, state in _states(pod).items() if "running" in state)
    return next((name for name in ours if name.startswith(f"outlast-{use}-")), "")
