"""Faults that kill or pause processes on an attached cluster, or make a machine appear to be off or frozen."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, End, Injection
from outlast._internal.drill.faults.process.process_signal import program_named
from outlast._internal.drill.faults.proofs import (
    KNOCK_S,
    SignalledProcesses,
    on_every_target,
    require_one_instance,
)
from outlast._internal.lab.hosts.attached.remote_agent import Step
from outlast._internal.lab.hosts.attached.transport import DOCKER
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.places.attached.faults.lifelines import find_lifelines
from outlast._internal.places.attached.faults.silence import add_silence, responding_addresses
from outlast._internal.places.attached.faults.steps import MachineAction, SteppedFault, actions_of
from outlast._internal.places.attached.refusals import program_of
from outlast._internal.results.history.history import Ending


class RemoteSignal(SteppedFault):
    """Sends a signal to one of a machine's programs.

    A fault on a whole host first drops all traffic except its lifelines, and then signals all of the programs.
    Peers and clients see a dead machine. The machine in fact stays up, so that Outlast's agent can undo the fault.
    """

    @property
    def _kills(self) -> bool:
        return self.name in ("process_kill", "host_power_off")

    @property
    def _whole_host(self) -> bool:
        return self.name.startswith("host_")

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault cannot run on this cluster, or None.

        Outlast must be able to run its agent on the machines. A fault that kills processes also needs a way to
        start each node again.
        """
        if reason := self.machines.lacks(filters=self._whole_host):
            return reason
        has_units = all(self._node_unit(node.name) for node in self.attached.nodes)
        if self._kills and not self.attached.start and not has_units:
            return (
                "the cluster file must have a command that restarts a node, for example `start: [systemctl, start, "
                "patroni]`"
            )
        return None

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Refuse a program that a target does not run, or that nothing could start again."""
        program = program_of(self.attached, self.name, params)
        if not program:
            return
        for target in targets:
            own = self._node_programs(target)
            program_named(target, program, own, self.attached.host(target).units)
            if self._kills and program not in (*own, *self.units.of(target)):
                raise ConfigError(f"{program} has no unit on {target}, so nothing could start it again")

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Find the target's processes, and return the steps that signal them and the steps that undo the fault."""
        action, program = MachineAction(target), program_of(self.attached, self.name, injection.params)
        directory = (await self.machines.facts(target)).data_directory
        own = {
            # Select processes by their data directory, to spare other clusters on the same machine.
            name: directory if name == "postgres" else f"{name} of {directory}"
            for name in self._node_programs(target)
        }
        if self._whole_host:
            if reason := self.machines.cannot_filter(target):
                raise HostError(reason)
            await add_silence(action, self.machines, self.attached.host(target), self.name)
        for name, which in own.items():
            if program in (None, name):
                await self._signal_node(action, which, is_main=name == next(iter(own)))
        if program is None:
            await self._take_services(action, own)
        elif program not in own:
            await self._take_service(action, program)
        elif self._kills:
            action.undo.append(self._start_step(target) | {"unless": next(iter(own.values()))})
            if not self.attached.manager_program and self._node_unit(target):
                action.stays_down_if_replaced = await self.cluster.primary() == target
        return action

    async def check_lifelines(self, target: str, params: Mapping[str, JSON]) -> None:
        if self._whole_host:
            (await find_lifelines(self.machines, target)).spared_by_silence(self.name)

    def _node_programs(self, host: str) -> list[str]:
        """Return a node's programs: its manager, if any, and PostgreSQL. Return [] for a host that is not a node."""
        is_node = any(node.name == host for node in self.attached.nodes)
        return list(filter(None, (self.attached.manager_program, "postgres"))) if is_node else []

    def _node_unit(self, node: str) -> str:
        return self.units.of(node).get(self.attached.manager_program or "postgres", "")

    def _start_step(self, node: str) -> Step:
        if self.attached.start:
            return self.command(self.attached.start, node)
        return self.units.steps("start", [self._node_unit(node)])[0]

    async def _signal(self, action: MachineAction, which: str, *, kills: bool) -> list[tuple[int, str, int]]:
        """Add the steps that signal the processes that ``which`` selects, and return those processes."""
        running = await (await self.machines.agent(action.machine)).ask("processes", which=which)
        action.before[which] = [pid for pid, _state, _parent in running]
        # A real power-off also stops the watchdog. A simulated power-off must disarm the watchdog, which would
        # otherwise reset the machine.
        if kills:
            action.steps.append({"signal": "SIGKILL", "to": which, "disarm": self._whole_host})
        else:
            action.steps.append({"signal": "SIGSTOP", "to": which})
            action.undo.insert(0, {"signal": "SIGCONT", "to": which})
        return list(running)

    async def _signal_node(self, action: MachineAction, which: str, *, is_main: bool) -> None:
        target = action.machine
        if self._kills and is_main and str(self.attached.node(target).via).startswith(DOCKER):
            raise ConfigError(
                f"{target}: killing that process would stop its container, including the agent that undoes the fault"
            )
        require_one_instance(which, target, await self._signal(action, which, kills=self._kills))
        if 1 in action.before[which]:
            raise HostError(
                f"{target}: {which} is PID 1 in its container, so it ignores signals sent from inside the container"
            )

    async def _take_service(self, action: MachineAction, program: str) -> None:
        """Add the steps that signal one service. After a kill, the service's unit decides whether it restarts."""
        target, which = action.machine, self.units.selector(action.machine, program)
        if not await self._signal(action, which, kills=self._kills):
            raise HostError(f"{program} is not running on {target}")
        if self._kills:
            unit = self.units.of(target)[program]
            # An init script's unit stays active after its program dies, so it needs a restart instead of a start.
            stays_active = await self.units.show(target, "RemainAfterExit", [unit]) == ["yes"]
            (start,) = self.units.steps("restart" if stays_active else "start", [unit])
            action.undo.append(start | {"unless": which} if stays_active else start)

    async def _take_services(self, action: MachineAction, own: Mapping[str, str]) -> None:
        """Add the steps that signal a host's services, for a fault on the whole host.

        ``own`` has the node's manager and PostgreSQL, for which the caller has already added steps.

        After a power-off, nothing restarts until the fault is healed. Healing starts the units that a boot would start.
        """
        target, host = action.machine, self.attached.host(action.machine)
        units = self.units.of(target)
        running = await self.units.with_dependents(target, units.values()) if units else []
        for unit in running:
            await self._signal(action, f"unit {unit}", kills=self._kills)
        # A program without a unit could not be started again, so it is only suspended.
        suspended = [program for program in host.units if program not in (*units, *own)]
        for program in suspended:
            await self._signal(action, program, kills=False)
        if not self._kills:
            return
        action.steps += self.units.steps("stop", running)
        if not suspended:
            for address in host.virtual_addresses:
                action.steps.append(self.command(["ip", "address", "flush", "to", address], target))
        disabled = await self.units.not_at_boot(target, running)
        action.undo += self.units.start_steps(target, [unit for unit in running if unit not in disabled])
        action.afterwards = await self._restoring(target, disabled)
        if own and self._node_unit(target) not in running:
            action.undo.append(self._start_step(target) | {"unless": next(iter(own.values()))})

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the processes are gone or stopped. After a host fault, a peer must also get no response."""
        effects = []
        peer = next((node.name for node in self.attached.nodes if node.name not in injection.targets), None)
        for action in actions_of(injection):
            programs = await self._signalled(action)
            if not self._whole_host:
                effects += [program.effect() for program in programs]
                continue
            for program in programs:  # a unit may have no process, or one that has exited by itself
                if program.states.keys() & program.pids and not (effect := program.effect()).bit:
                    return effect
            host = self.attached.host(action.machine)
            if peer and (responding := await responding_addresses(self.machines, host, peer, KNOCK_S)):
                return Effect(False, f"{host.name} still responds to {peer} at {', '.join(responding)}")
            count = plural(len({pid for program in programs for pid in program.pids}), "process", "processes")
            outcome = "terminated" if self._kills else "suspended"
            effects.append(
                Effect(True, f"{count} {outcome}, and {host.name} does not respond on the network")
            )
        return on_every_target(effects)

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended by itself, or None if it is still active.

        A restarted process does not end a fault on a whole host, because the packet filter hides the process from
        other hosts. A lost agent is reported by ``heal``.
        """
        action = next(action for action in actions_of(injection) if action.machine in injection.targets)
        await self.machines.agent(action.machine)  # connecting again reveals a reboot
        if self._whole_host and self._kills:
            return None
        for program in await self._signalled(action):
            if (end := program.end()) and (end.ending is Ending.LEAKED or not self._whole_host):
                return end
        return None

    async def _signalled(self, action: MachineAction) -> list[SignalledProcesses]:
        """Return the present state of each program that an action has signalled."""
        agent, programs = await self.machines.agent(action.machine), []
        paused = {step["to"] for step in action.steps if step.get("signal") == "SIGSTOP"}
        for which, pids in action.before.items():
            states = {pid: state for pid, state, _parent in await agent.ask("processes", which=which)}
            name = "postgres" if which.startswith("/") else which.removeprefix("unit ").partition(" of ")[0]
            programs.append(SignalledProcesses(name, action.machine, pids, states, which in paused))
        return programs
