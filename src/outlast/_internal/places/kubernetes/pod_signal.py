"""Pauses and kills processes in a pod."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.drill.faults.base import Effect, End, Injection
from outlast._internal.drill.faults.process.process_signal import MANAGER, SERVER
from outlast._internal.lab.hosts.attached.transport import RemoteAgentClient
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.steps import MachineAction
from outlast._internal.places.kubernetes.ephemeral import HeldFault
from outlast._internal.places.kubernetes.ephemeral_fault import EphemeralFault
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.results.history.history import Ending

POSTGRES: Final = "postgres"
_INSTANCE_MANAGER: Final = "manager"
"""The process name of CloudNativePG's instance manager."""


class PodSignal(EphemeralFault):
    """The faults process_pause and process_kill for pods. The cluster manager or kubelet restarts a killed process."""

    probe_s = 0.5

    @property
    def _programs(self) -> dict[str, str]:
        """Maps each valid value of the fault's ``process`` parameter to the name of the program to signal."""
        attachment = self.cluster.attached.attachment
        manager = attachment.process if attachment else ""
        if self.cluster.section.operator == "cloudnative-pg":
            manager = _INSTANCE_MANAGER
        managers = dict.fromkeys((MANAGER, manager), manager) if manager else {}
        return managers | dict.fromkeys((SERVER, POSTGRES), POSTGRES)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a ``process`` parameter that names no process in these pods."""
        if params["process"] not in self._programs:
            raise ConfigError(
                f"{targets[0]} has no process named {params['process']}",
                hint=f"choose one of: {', '.join(self._programs)}",
            )

    async def check_pod(self, pod: Pod, agent: RemoteAgentClient, params: Mapping[str, JSON]) -> None:
        """Reject a program that runs as PID 1, which ignores SIGSTOP and SIGKILL from inside its own PID namespace.

        Pausing Patroni is an exception. As PID 1, it only forwards signals to a child that does all the work,
        and that child can be paused.
        """
        program = self._programs[str(params["process"])]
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
        program = self._programs[str(injection.params["process"])]
        undo = [{"signal": "SIGCONT", "to": program}] if self.lasts else []
        return MachineAction(target, [{"signal": self._signal, "to": program}], undo)

    async def inject(self, held: HeldFault, action: MachineAction, injection: Injection) -> None:
        """Record the PIDs of the processes, and signal them."""
        program = action.steps[0]["to"]
        running = [process for process in await held.agent.ask("processes", which=program) if process[0] != 1]
        pids = [pid for pid, _state, _parent in running]
        if (count := sum(parent not in pids for _pid, _state, parent in running)) != 1:
            raise HostError(f"{held.pod.name}: expected one instance of {program}, found {count}")
        held.before = {"program": program, "pids": pids}
        try:
            await held.do(action)
        except HostError:
            if not await self._ended_container(held):
                raise

    async def prove(self, held: HeldFault) -> Effect:
        """Verify that the processes are stopped (for a pause) or gone (for a kill)."""
        try:
            states = await self._states(held)
        except HostError:
            if cause := await self._ended_container(held):
                return Effect(True, cause)
            raise
        old = {pid: state for pid, state in states.items() if pid in held.before["pids"]}
        if spared := [pid for pid, state in old.items() if not self.lasts or state not in "Tt"]:
            return Effect(False, f"{held.pod.name}: processes {spared} are still running")
        count, what = (len(old), "stopped") if self.lasts else (len(held.before["pids"]), "killed")
        return Effect(
            count > 0,
            f"{held.pod.name}: {what} {count} {held.before['program']} process{'es' * (count != 1)}",
        )

    async def end_of(self, held: HeldFault) -> End | None:
        """Detect that a paused process is running again, or that the program was restarted."""
        states, before = await self._states(held), held.before["pids"]
        what = f"{held.before['program']} in {held.pod.name}"
        if self.lasts and any(states.get(pid) in ("R", "S") for pid in before):
            return End(Ending.LEAKED, f"{what} is running again")
        if states and states.keys().isdisjoint(before):
            return End(Ending.RECOVERED, f"{what} was restarted")
        return None

    @property
    def _signal(self) -> str:
        return "SIGSTOP" if self.lasts else "SIGKILL"

    async def _states(self, held: HeldFault) -> dict[int, str]:
        running = await held.agent.ask("processes", which=held.before["program"])
        return {pid: state for pid, state, _parent in running if pid != 1}

    async def _ended_container(self, held: HeldFault) -> str:
        """Return a description if the kill ended the whole container, including Outlast's helper process, or ""."""
        return "" if self.lasts or held.agent.is_connected else await self.loss_explained(held)
