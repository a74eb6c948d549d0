"""Pauses and kills processes in a pod."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.drill.faults.base import Effect, End, Injection
from outlast._internal.drill.faults.process.process_signal import program_named
from outlast._internal.drill.faults.proofs import (
    SignalledProcesses,
    require_one_instance,
)
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.steps import MachineAction
from outlast._internal.places.kubernetes.ephemeral import HeldFault
from outlast._internal.places.kubernetes.ephemeral_fault import EphemeralFault
from outlast._internal.places.kubernetes.pod import Pod

POSTGRES: Final = "postgres"
_INSTANCE_MANAGER: Final = "manager"
"""The process name of CloudNativePG's instance manager."""


class PodSignal(EphemeralFault):
    """The faults process_pause and process_kill for pods. The cluster manager or kubelet restarts a killed process."""

    probe_s = 0.5

    def _program(self, node: str, params: Mapping[str, JSON]) -> str:
        """Return the name of the program to signal. Raises ConfigError if the pods do not run it."""
        attachment = self.cluster.attached.attachment
        manager = attachment.process if attachment else ""
        if self.cluster.section.operator == "cloudnative-pg":
            manager = _INSTANCE_MANAGER
        return program_named(node, str(params["process"]), (manager, POSTGRES) if manager else (POSTGRES,))

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a ``process`` parameter that names no process in these pods."""
        for target in targets:
            self._program(target, params)

    async def check_pod(self, pod: Pod, agent: RemoteAgentClient, params: Mapping[str, JSON]) -> None:
        """Reject a program that runs as PID 1, which ignores SIGSTOP and SIGKILL from inside its own PID namespace.

        Pausing Patroni is an exception. As PID 1, it only forwards signals to a child that does all the work,
        and that child can be paused.
        """
        program = self._program(pod.name, params)
        pids = [pid for pid, _state, _parent in await agent.ask("processes", which=program)]
        if 1 in pids and not (self.lasts and program == "patroni" and len(pids) > 1):
            raise UnavailableError(
                f"{self.name} cannot take effect: {program} is PID 1 in its container in {pod.name}, so it ignores "
                f"{self._signal} sent from inside the pod",
                hint="use net_partition or pod_delete instead",
            )

    async def plan(self, target: str, injection: Injection) -> MachineAction:
        """Plan to signal the program by name.

        The name cannot match another database server's processes, because the PID namespace holds only this server.
        """
        program = self._program(target, injection.params)
        undo = [{"signal": "SIGCONT", "to": program}] if self.lasts else []
        return MachineAction(target, [{"signal": self._signal, "to": program}], undo)

    async def inject(self, held: HeldFault, action: MachineAction, injection: Injection) -> None:
        """Record the PIDs of the processes, and signal them."""
        program = action.steps[0]["to"]
        running = [process for process in await held.agent.ask("processes", which=program) if process[0] != 1]
        require_one_instance(program, held.pod.name, running)
        held.before = {"program": program, "pids": [pid for pid, _state, _parent in running]}
        try:
            await held.do(action)
        except HostError:
            if not await self._ended_container(held):
                raise

    async def prove(self, held: HeldFault) -> Effect:
        """Verify that the processes are stopped (for a pause) or gone (for a kill)."""
        try:
            return (await self._signalled(held)).effect()
        except HostError:
            if cause := await self._ended_container(held):
                return Effect(True, cause)
            raise

    async def end_of(self, held: HeldFault) -> End | None:
        """Detect that a paused process is running again, or that the program was restarted."""
        return (await self._signalled(held)).end()

    @property
    def _signal(self) -> str:
        return "SIGSTOP" if self.lasts else "SIGKILL"

    async def _signalled(self, held: HeldFault) -> SignalledProcesses:
        running = await held.agent.ask("processes", which=held.before["program"])
        states = {pid: state for pid, state, _parent in running if pid != 1}
        return SignalledProcesses(
            held.before["program"], held.pod.name, held.before["pids"], states, self.lasts
        )

    async def _ended_container(self, held: HeldFault) -> str:
        """Return a description if the kill ended the whole container, including Outlast's helper process, or ""."""
        return "" if self.lasts or held.agent.is_connected else await self.loss_explained(held)
