"""The base class of faults that an agent in an ephemeral container injects."""

from __future__ import annotations

import asyncio
import random
from abc import abstractmethod
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection
from outlast._internal.drill.faults.proofs import (
    on_every_target,
)
from outlast._internal.lab.hosts.attached.transport import SILENCE_S, RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.steps import MachineAction, action_details, actions_of
from outlast._internal.places.kubernetes.cluster import KubernetesCluster
from outlast._internal.places.kubernetes.ephemeral import POLL_S, USES, ContainerUse, HeldFault
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.results.history.history import Ending

STATUS_LAG_S: Final = 4.0
"""How long the kubelet may take to report that a container has ended."""


class EphemeralFault(Fault):
    """A fault that Outlast's helper program (the agent) injects from an ephemeral container in the target pod.

    Planning needs no agent, so a dry run adds no ephemeral container. ``heal`` undoes only the faults that this
    process injected. If this process dies, its faults end by themselves, because their agents lose the connection.
    """

    def __init__(self, kind: Fault, cluster: KubernetesCluster) -> None:
        self.name, self.lasts, self.use = kind.name, kind.lasts, USES[kind.name]
        self.cluster, self.agents = cluster, cluster.ephemeral
        self._held = self.agents.held

    @abstractmethod
    async def plan(self, target: str, injection: Injection) -> MachineAction:
        """Return the action to perform in one pod, without changing anything."""

    @abstractmethod
    async def inject(self, held: HeldFault, action: MachineAction, injection: Injection) -> None:
        """Perform the action, after recording the earlier state that ``prove`` needs to verify its effect."""

    @abstractmethod
    async def prove(self, held: HeldFault) -> Effect:
        """Verify that the fault is in effect in one pod."""

    async def check_pod(self, pod: Pod, agent: RemoteAgentClient, params: Mapping[str, JSON]) -> None:
        """Raise UnavailableError if the fault cannot take effect in this pod."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why Kubernetes rejects the ephemeral container, or None."""
        return self.agents.refusals.get(self.use)

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Start the agent in every pod that may be the target: roles can change before the fault is due."""

        async def start(pod: Pod) -> None:
            await self.check_pod(pod, await self.agents.agent(pod, self.use), params)

        pods = await self.cluster.pods()
        chosen = [pods[on]] if on in pods else pods.values()
        started = (start(pod) for pod in chosen if pod.phase == "Running" and not pod.terminating)
        for failure in filter(None, await asyncio.gather(*started, return_exceptions=True)):
            raise failure

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the steps for every target."""
        # Ask whether Kubernetes accepts the ephemeral container. In a dry run, that has not been checked yet.
        await self.agents.survey(self.use)
        if reason := self.unavailable_reason(cluster):
            raise UnavailableError(f"cannot inject the fault {self.name}: {reason}")
        actions = [await self.plan(target, Injection(self.name, targets, params)) for target in targets]
        return Injection(self.name, targets, params, action_details(actions))

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Make the agent in each target pod run the planned steps."""
        for action in actions_of(injection):
            pod = await self.running_pod(action.machine)
            held = self._held[action.key] = HeldFault(pod, await self.agents.agent(pod, self.use))
            await self.check_pod(pod, held.agent, injection.params)
            await self.inject(held, action, injection)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Verify that the fault is in effect in every target pod."""
        return on_every_target([await self.prove(held) for held in self.held(injection)])

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended, or None if it is still active.

        If the connection to the agent was lost because the pod or its database container is gone, the ending is
        ``RECOVERED``: the cluster got rid of the fault. If it was lost for another reason, the ending is
        ``LEAKED``: the fault ended although it should have lasted.
        """
        (held,) = self.held(injection)
        if held.agent.is_connected:
            return await self.end_of(held)
        if cause := await self.loss_explained(held):
            return End(Ending.RECOVERED, cause)
        return End(Ending.LEAKED, f"the connection to the agent in {held.pod.name} was lost")

    async def end_of(self, held: HeldFault) -> End | None:
        """Return how the fault has ended in a pod whose agent is still connected, or None if it is still active."""
        effect = await self.prove(held)
        return End(Ending.LEAKED, effect.words) if effect.bit is False else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Undo the fault in every pod.

        Raises HostError if the connection to an agent was lost unexpectedly, because it is then unknown when the
        fault ended.
        """
        keys = [action.key for action in actions_of(injection) if action.key in self._held]
        for failure in filter(None, await asyncio.gather(*map(self._undo, keys), return_exceptions=True)):
            raise failure

    def held(self, injection: Injection) -> list[HeldFault]:
        """Return the active faults on an injection's targets."""
        actions = (action for action in actions_of(injection) if action.machine in injection.targets)
        return [self._held[action.key] for action in actions if action.key in self._held]

    async def running_pod(self, node: str) -> Pod:
        """Return a node's pod. Raises HostError unless it is running."""
        pod = (await self.cluster.pods()).get(node)
        if pod is None or pod.terminating or not pod.address:
            raise HostError(f"the pod of {node} is not running")
        return pod

    async def loss_explained(self, held: HeldFault) -> str:
        """Return the event that ended both an agent and its target, or "" if Kubernetes shows no such event.

        The possible events are the deletion of the pod and, for process faults, an exit of the database container.
        """
        deadline = scaled_deadline_ns(STATUS_LAG_S)
        while now_ns() < deadline:
            pod = next(
                (
                    candidate
                    for candidate in (await self.cluster.pods()).values()
                    if candidate.uid == held.pod.uid
                ),
                None,
            )
            if pod is None or pod.terminating:
                return f"the pod {held.pod.name} was deleted"
            if self.use is ContainerUse.PROCESS and self._started_at(pod) != self._started_at(held.pod):
                return f"the database container in {pod.name} exited"
            await asyncio.sleep(POLL_S)
        return ""

    def _started_at(self, pod: Pod) -> str | None:
        name = pod.container(self.cluster.section.container)["name"]
        statuses = pod.document["status"].get("containerStatuses") or ()
        return next(
            (
                status["state"].get("running", {}).get("startedAt")
                for status in statuses
                if status["name"] == name
            ),
            None,
        )

    async def _undo(self, key: str) -> None:
        held = self._held[key]
        if held.upkeep is not None:
            held.upkeep.cancel()
            await asyncio.wait([held.upkeep])
        try:
            for journal in reversed(held.keys):
                await held.agent.ask("undo", key=journal)
        except HostError as error:
            if held.agent.is_connected:
                raise
            if self.lasts and not await self.loss_explained(held):
                raise HostError(
                    f"{held.pod.name}: the connection to the agent was lost, so the fault ended at an unknown time, "
                    f"or will end within {SILENCE_S:g} s"
                ) from error
        del self._held[key]
