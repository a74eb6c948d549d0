"""Faults on an attached cluster, expressed as steps for the agents: Outlast's helper processes on the machines.

A fault's steps are planned in advance, so that a dry run can print them and an agent can undo them by itself.
"""

from __future__ import annotations

import asyncio
import random
import secrets
import shlex
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, cast

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import End, Fault, Injection
from outlast._internal.lab.hosts.attached.remote_agent import Step
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.net.netlink import NetlinkMessage, encode_batch
from outlast._internal.lab.net.ruleset import remove_table
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.machines import HERE
from outlast._internal.places.attached.units import HostUnits
from outlast._internal.results.history.history import Ending, LogExcerpt


@dataclass(slots=True)
class MachineAction:
    """The steps that one machine runs, and those that undo them.

    Attributes:
        before: What the fault's ``effective`` method needs from before the fault, such as process IDs.
        boot: The machine's boot ID when the fault was planned. A different ID later means that it has rebooted.
        services: The units that must run again if the machine boots.
        afterwards: The steps that the agent runs only when it exits, after the run. Running them earlier would help
            the cluster to recover, and so distort the result.
        stays_down_if_replaced: Whether the killed primary must stay down if another node has been promoted. This is
            needed where no cluster manager would stop it from starting as a second primary.
    """

    machine: str
    steps: list[Step] = field(default_factory=list)
    undo: list[Step] = field(default_factory=list)
    before: dict[str, Any] = field(default_factory=dict)
    key: str = field(default_factory=lambda: f"outlast-{secrets.token_hex(4)}")
    boot: str = ""
    services: list[str] = field(default_factory=list)
    afterwards: list[Step] = field(default_factory=list)
    stays_down_if_replaced: bool = False

    def filter(self, batch: Sequence[NetlinkMessage], what: str) -> None:
        """Add steps that create and delete an nftables table named ``key``. ``what`` describes the dropped packets."""
        self.steps.append({"nft": encode_batch(batch).hex(), "says": f"add table {self.key}: drop {what}"})
        self.undo.append(
            {
                "nft": encode_batch(remove_table(batch[0].family, self.key)).hex(),
                "says": f"delete table {self.key}",
            }
        )

    def lines(self) -> list[str]:
        """Return a readable line for each step and each undo step."""
        return [
            *(f"{self.machine}: {in_words(step)}" for step in self.steps),
            *(f"{self.machine}, to undo: {in_words(step)}" for step in self.undo),
            *(f"{self.machine}, after the run: {in_words(step)}" for step in self.afterwards),
        ]


def action_details(actions: Sequence[MachineAction]) -> dict[str, JSON]:
    """Return the details of an injection that consists of these actions."""
    means: list[JSON] = [in_words(step) for action in actions for step in action.steps]
    return {"actions": [asdict(action) for action in actions], "mechanisms": means}


def actions_of(injection: Injection) -> list[MachineAction]:
    """Return the planned steps of an injected fault, grouped by machine, or [] if the fault needs no agent."""
    return [MachineAction(**action) for action in cast("Any", injection.details.get("actions", []))]


class SteppedFault(Fault):
    """The base class of the faults whose steps are run by agents, on the cluster's machines or on this one."""

    def __init__(self, name: str, cluster: AttachedServers) -> None:
        self.name = name
        self.cluster, self.attached, self.machines = cluster, cluster.attached, cluster.machines
        self.units = HostUnits(self.attached, self.machines)

    @abstractmethod
    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Plan the steps for one target, without changing anything. Raises HostError or ConfigError."""

    async def check_lifelines(self, target: str, params: Mapping[str, JSON]) -> None:
        """Raise LifelineError if the fault would cut a target's storage or Outlast's SSH. Most faults cut nothing."""

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the steps for all targets."""
        wanted = Injection(self.name, targets, params)
        actions = [await self.action(target, wanted) for target in targets]
        for action in (action for action in actions if action.machine != HERE):
            action.boot = self.machines.states[action.machine].boot
            action.services = await self.units.expected_after_boot(action.machine)
        return Injection(self.name, targets, params, action_details(actions))

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Send each agent its steps together with those that undo them."""
        for action in actions_of(injection):
            await self._restore_at_exit(action.machine, action.afterwards)
            agent = await self.machines.agent(action.machine)
            await agent.ask(
                "do", self.attached.command_timeout_s, key=action.key, steps=action.steps, undo=action.undo
            )
            self.machines.in_force.add(action.key)

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Make every agent undo its steps.

        Raises HostError if that fails. It also does if the connection to an agent was lost although its machine did
        not reboot, because the fault then ended early, at an unknown time.
        """
        for failure in await asyncio.gather(*map(self._undo, actions_of(injection)), return_exceptions=True):
            if failure is not None:
                raise failure

    def command(self, argv: Sequence[str], node: str) -> Step:
        """Return the step that runs a command from the cluster file, with ``{node}`` and ``{host}`` filled in."""
        servers = {listed.name: listed.host for listed in self.attached.nodes}
        host = servers.get(node) or self.attached.host(node).address
        words = [word.replace("{node}", node).replace("{host}", host) for word in argv]
        return {"run": words, "timeout_s": self.attached.command_timeout_s}

    async def _restoring(self, host: str, disabled: Sequence[str]) -> list[Step]:
        """Return the steps that start the units in `disabled` once the run is over. A boot does not start those units.

        If the host is the primary, or no primary is known, PostgreSQL and repmgrd are left for an administrator to
        start, because the server could come back as a second primary.
        """
        units = self.units.of(host)
        if (server := units.get("postgres")) not in disabled:
            return self.units.steps("start", disabled)
        if await self.cluster.primary() in (None, host):
            return self.units.steps(
                "start", [unit for unit in disabled if unit not in (server, units.get("repmgrd"))]
            )
        # Restart repmgrd too, because it exits if its server is down when it starts.
        return self.units.start_steps(
            host, list(dict.fromkeys(filter(None, (*disabled, units.get("repmgrd")))))
        )

    def reboot(self, injection: Injection) -> End | None:
        """Return how the fault ended if all of its machines have rebooted since it was planned, otherwise None."""
        booted = [
            self.machines.reboots.get((action.machine, action.boot)) for action in actions_of(injection)
        ]
        if not booted or None in booted:
            return None
        return End(Ending.RECOVERED, f"{', '.join(injection.targets)} rebooted", max(filter(None, booted)))

    async def _undo(self, action: MachineAction) -> None:
        machines, takes_s = self.machines, self.attached.command_timeout_s
        if action.boot and action.key in machines.in_force:
            await machines.await_answer(action.machine)
        agent = await machines.agent(action.machine)
        is_replaced = action.stays_down_if_replaced and await self.cluster.primary() not in (
            None,
            action.machine,
        )
        if is_replaced:
            machines.left_down.add(action.machine)
        if (action.machine, action.boot) in machines.reboots:
            await self._await_services(action)
        elif not await agent.ask("undo", takes_s, key=action.key, only_forget=is_replaced):
            if action.key in machines.in_force:
                await agent.ask("recover", takes_s)
                raise HostError(
                    f"{action.machine}: the connection to the agent was lost, so the fault ended at an unknown time"
                )
        elif self.name == "host_power_off" and action.machine != HERE:
            await self._await_services(action)
        machines.in_force.discard(action.key)

    async def _await_services(self, action: MachineAction) -> None:
        """After a boot, make the cluster count as unhealthy until the machine's services are running again.

        Services that do not start at boot are logged, and are started after the run.
        """
        host, server = action.machine, self.units.of(action.machine).get("postgres")
        self.machines.owed[host] = action.services
        if server and not self.attached.manager_program and await self.units.not_at_boot(host, [server]):
            self.machines.left_down.add(host)
        disabled = await self.units.not_at_boot(host, action.services)
        self.machines.events += [
            LogExcerpt(now_ns(), host, "systemd", f"{unit} is not enabled") for unit in disabled
        ]
        await self._restore_at_exit(host, self.units.steps("start", disabled))

    async def _restore_at_exit(self, machine: str, steps: list[Step]) -> None:
        if steps:
            await (await self.machines.agent(machine)).ask(
                "do", key=secrets.token_hex(4), steps=[], undo=steps
            )


def in_words(step: Step) -> str:
    """Describe a step for a dry run or a report."""
    if "signal" in step:
        late = f", if it still runs after {step['after_s']:g} s" if "after_s" in step else ""
        return f"{step['signal']} to {_processes(step['to'])}{late}"
    if "nft" in step:
        return f"nftables: {step['says']}"
    return shlex.join(step["run"]) + (
        f", unless {_processes(step['unless'])} is running" if "unless" in step else ""
    )


def _processes(which: str) -> str:
    return f"PostgreSQL in {which}" if which.startswith("/") else which
