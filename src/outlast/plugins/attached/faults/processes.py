"""Faults that kill or pause processes on an attached cluster, or make a machine appear to be off or frozen."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.errors import ConfigError, HostError
from outlast.faults.base import Effect, End, Injection
from outlast.faults.process.process_signal import MANAGER, SERVER
from outlast.history.history import JSON, Ending
from outlast.hosts.attached.transport import DOCKER
from outlast.net.ruleset import silence_table
from outlast.plugins.attached.faults.steps import MachineAction, SteppedFault, actions_of
from outlast.systems.base import Cluster

SSH_PORT: Final = 22
KNOCK_S: Final = 0.5


class CarriedSignal(SteppedFault):
    """Sends a signal to a node's server or manager.

    A host fault signals both, after dropping all TCP and UDP traffic except SSH. Peers and clients see a dead
    machine, but it stays up so that its agent can undo the fault.
    """

    @property
    def _manager(self) -> str:
        """The program of the manager on each node, or ""."""
        return self.attached.attachment.process if self.attached.attachment else ""

    @property
    def _kills(self) -> bool:
        return self.name in ("process_kill", "host_power_off")

    @property
    def _whole_host(self) -> bool:
        return self.name.startswith("host_")

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require agents and, for a fault that kills processes, a ``start`` command."""
        if reason := self.machines.lacks(filters=self._whole_host):
            return reason
        if self._kills and not self.attached.start:
            return (
                "the cluster file must have a command that restarts a node, for example `start: [systemctl, start, "
                "patroni]`"
            )
        return None

    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Find the target's processes, and return the steps that signal them and those that undo that."""
        facts, agent = await self.machines.facts(target), await self.machines.agent(target)
        manager = self._manager and f"{self._manager} of {facts.data_directory}"  # not another cluster's
        known = dict.fromkeys((MANAGER, self._manager), manager) if manager else {}
        known |= dict.fromkeys((SERVER, "postgres"), facts.data_directory)
        action = MachineAction(target)
        if self._whole_host:
            chosen = list(dict.fromkeys(known.values()))
            action.filter(
                silence_table(action.key, {SSH_PORT, *facts.ssh_ports}), "all TCP and UDP except SSH"
            )
        else:
            chosen = [known[str(injection.params["process"])]]
        in_container = str(self.attached.node(target).via).startswith(DOCKER)
        if self._kills and in_container and (manager or facts.data_directory) in chosen:
            raise ConfigError(
                f"{target}: killing that process would stop its container, including the agent that undoes the fault"
            )
        for which in chosen:
            running = await agent.ask("processes", which=which)
            pids = action.before[which] = [pid for pid, _state, _parent in running]
            if (count := sum(parent not in pids for _pid, _state, parent in running)) != 1:
                raise HostError(f"{target}: expected one instance of {which}, found {count}")
            if 1 in pids:
                raise HostError(
                    f"{target}: {which} is PID 1 in its container, so it ignores signals sent from inside the "
                    "container"
                )
            action.steps.append({"signal": "SIGKILL" if self._kills else "SIGSTOP", "to": which})
            if not self._kills:
                action.undo.insert(0, {"signal": "SIGCONT", "to": which})
        if self._kills:
            action.undo.append(
                self.command(self.attached.start, target) | {"unless": manager or facts.data_directory}
            )
        return action

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the processes are gone or stopped. After a host fault, a peer must also get no response."""
        count = 0
        for action in actions_of(injection):
            agent = await self.machines.agent(action.machine)
            for which, pids in action.before.items():
                running = await agent.ask("processes", which=which)
                if spared := [
                    pid for pid, state, _ in running if pid in pids and (self._kills or state not in "Tt")
                ]:
                    return Effect(False, f"{action.machine}: processes {spared} are still running")
                count += len(pids)
            peer = next(
                (node.name for node in self.attached.nodes if node.name not in injection.targets), None
            )
            if self._whole_host and peer is not None:
                address, port = await self.machines.place(action.machine)
                asker = await self.machines.agent(peer)
                if (
                    await asker.ask("knock", address=address, port=port, timeout_s=KNOCK_S, asks=False)
                    != "silent"
                ):
                    return Effect(False, f"{action.machine} still responds to {peer}")
        silent = ", and the host does not respond on the network" if self._whole_host else ""
        return Effect(
            True,
            f"{count} {'process was' if count == 1 else 'processes were'} "
            f"{'killed' if self._kills else 'stopped'}{silent}",
        )

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that a killed process was restarted (by systemd, say), or a paused one resumed or was replaced."""
        (target,) = injection.targets
        action = next(action for action in actions_of(injection) if action.machine == target)
        agent = await self.machines.agent(target)
        if self._whole_host and self._kills:
            return None  # the packet filter hides any restart, and heal() reports a lost agent
        for which, before in action.before.items():
            states = {pid: state for pid, state, _ in await agent.ask("processes", which=which)}
            what = f"{'PostgreSQL' if which.startswith('/') else self._manager} on {target}"
            if not self._kills and any(states.get(pid) in ("R", "S") for pid in before):
                return End(Ending.LEAKED, f"{what} is running again")
            if states and states.keys().isdisjoint(before) and not self._whole_host:
                return End(Ending.RECOVERED, f"{what} was restarted")
        return None

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Refuse a process that cannot be signalled on an attached cluster."""
        manager = self._manager
        known = (*((MANAGER, manager) if manager else ()), SERVER, "postgres")
        if not self._whole_host and params["process"] not in known:
            raise ConfigError(
                f"{targets[0]} has no process named {params['process']}",
                hint=f"choose one of: {', '.join(known)}",
            )
