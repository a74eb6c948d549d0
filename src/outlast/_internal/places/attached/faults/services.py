"""Faults that systemd carries out on an attached machine: the stop of one service, and a clean reboot."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.drill.faults.base import Effect, End, Injection
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import SHUTDOWN_S
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.running.service_faults import DRAIN_S, POOLERS
from outlast._internal.places.attached.faults.steps import MachineAction, SteppedFault, actions_of
from outlast._internal.places.attached.refusals import program_of, shared_refusal
from outlast._internal.results.history.history import Ending


class UnitStop(SteppedFault):
    """Stops a service with ``systemctl stop``.

    Healing starts only that unit. The dependent units that stopped with it are started after the run.
    """

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why Outlast's helper process cannot run on the nodes' machines, or None if it can."""
        return self.machines.lacks(filters=False)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a program that has no unit on a target."""
        program = program_of(self.attached, self.name, params)
        for target in targets:
            if program not in (units := self.units.of(target)):
                raise ConfigError(
                    f"{program} has no unit on {target}", hint=f"choose one of: {', '.join(units)}"
                )

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Plan the steps that stop and start the unit. Raises HostError if the unit is not running."""
        program, units = str(program_of(self.attached, self.name, injection.params)), self.units.of(target)
        unit = units[program]
        stopped = await self.units.with_dependents(target, [unit])
        if not stopped:
            raise HostError(f"{unit} is not running on {target}")
        for other in (other for other in units if units[other] in stopped):
            if refusal := shared_refusal(self.attached, target, other):
                raise HostError(f"{units[other]} requires {unit}, so {refusal.reason}")
        action = MachineAction(target, self.units.steps("stop", [unit]), self.units.steps("start", [unit]))
        action.before = {"unit": unit, "stopped": stopped}
        action.afterwards = self.units.steps("start", stopped[1:])
        # Kill a pooler after DRAIN_S, because it may wait forever for the workload's clients to disconnect.
        if program in POOLERS:
            selector = self.units.selector(target, program)
            action.steps.append({"signal": "SIGKILL", "to": selector, "after_s": DRAIN_S})
        return action

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Stop the unit, and wait up to ``SHUTDOWN_S`` until it has stopped."""
        await super().act(cluster, injection)
        for action in actions_of(injection):
            self.cluster.stopped_units.setdefault(action.machine, []).extend(action.before["stopped"])

        async def unmet() -> str:
            for action in actions_of(injection):
                if await self.units.show(action.machine, "Job", [action.before["unit"]]):
                    return f"{action.before['unit']} is still stopping on {action.machine}"
            return ""

        await wait_for(unmet, SHUTDOWN_S, "the service to stop")

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that systemd counts the unit as stopped."""
        for action in actions_of(injection):
            if await self._is_active(action):
                return Effect(False, f"{action.before['unit']} is still running on {action.machine}")
        return Effect(True, f"{injection.params['process']} on {', '.join(injection.targets)}: stopped")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that something else, such as the user's own script, has started the unit again."""
        action = next(action for action in actions_of(injection) if action.machine in injection.targets)
        if await self._is_active(action):
            return End(Ending.RECOVERED, f"{action.before['unit']} on {action.machine} was started again")
        return None

    async def _is_active(self, action: MachineAction) -> bool:
        return await self.units.show(action.machine, "ActiveState", [action.before["unit"]]) == ["active"]


class CleanReboot(SteppedFault):
    """Runs ``systemctl reboot``. The fault lasts as long as the reboot, so healing only waits for the machine."""

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is unavailable, or None.

        As for a fault that drops packets, Outlast's helper process needs CAP_NET_ADMIN on each node's machine, and
        that machine must not be shared with Outlast or another node.
        """
        return self.machines.lacks(filters=True)

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Plan the reboot command. It has no undo step."""
        await self.machines.facts(target)
        if reason := self.machines.cannot_filter(target):
            raise HostError(reason)
        action = MachineAction(target, [self.command(["systemctl", "--no-block", "reboot"], target)])
        running = await self.units.with_dependents(target, self.units.of(target).values())
        action.afterwards = await self._restoring(target, await self.units.not_at_boot(target, running))
        return action

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Request the reboot.

        A lost connection is not an error, because the shutdown may kill Outlast's helper process before the helper
        replies.
        """
        for action in actions_of(injection):
            agent = await self.machines.agent(action.machine)
            try:
                await agent.ask(
                    "do", self.attached.command_timeout_s, key=action.key, steps=action.steps, undo=[]
                )
            except HostError:
                if agent.is_connected:
                    raise
            self.machines.in_force.add(action.key)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that each machine is going down. Healing then proves the reboot by the new boot ID."""
        for action in actions_of(injection):
            try:
                state = await self.units.show(action.machine, "SystemState", [])
            except HostError:
                continue
            if state != ["stopping"] and (action.machine, action.boot) not in self.machines.reboots:
                return Effect(False, f"{action.machine} is not shutting down")
        return Effect(True, f"{', '.join(injection.targets)} is rebooting")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return None: the reboot is the fault itself, so it does not count as an early end."""
        return None

    def reboot(self, injection: Injection) -> End | None:
        """Return None, for the same reason as ``ended``."""
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Wait until each machine has booted."""
        for action in actions_of(injection):
            if action.key in self.machines.in_force:
                await self.machines.await_answer(action.machine, after_boot=action.boot)
                await self._restore_at_exit(action.machine, action.afterwards)
        await super().heal(cluster, injection)
