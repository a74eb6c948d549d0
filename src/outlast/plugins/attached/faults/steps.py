"""Faults expressed as steps for remote agents.

All steps are planned in advance, so that a dry run can print them and an agent can undo them by itself.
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

from outlast.errors import HostError
from outlast.faults.base import Fault, Injection
from outlast.history.history import JSON
from outlast.hosts.attached.remote_agent import Step
from outlast.net.netlink import NetlinkMessage, encode_batch
from outlast.net.ruleset import remove_table
from outlast.plugins.attached.cluster import AttachedServers
from outlast.systems.base import Cluster


@dataclass(slots=True)
class MachineAction:
    """The steps that one machine runs, and those that undo them.

    Attributes:
        before: The state before the fault, which ``effective`` compares with.
    """

    machine: str
    steps: list[Step] = field(default_factory=list)
    undo: list[Step] = field(default_factory=list)
    before: dict[str, Any] = field(default_factory=dict)
    key: str = field(default_factory=lambda: f"outlast-{secrets.token_hex(4)}")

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
        ]


def actions_of(injection: Injection) -> list[MachineAction]:
    """Return the actions of an injection; none for a fault that needs no agent."""
    return [MachineAction(**action) for action in cast("Any", injection.details.get("actions", []))]


class SteppedFault(Fault):
    """The implementation of a registered fault that agents carry out on an attached cluster."""

    def __init__(self, name: str, cluster: AttachedServers) -> None:
        self.name = name
        self.cluster, self.attached, self.machines = cluster, cluster.attached, cluster.machines

    @abstractmethod
    async def action(self, target: str, injection: Injection) -> MachineAction:
        """Plan the steps for one target, without changing anything. Raises HostError or ConfigError."""

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Plan the steps for all targets."""
        wanted = Injection(self.name, targets, params)
        actions = [await self.action(target, wanted) for target in targets]
        means: list[JSON] = [in_words(step) for action in actions for step in action.steps]
        details: dict[str, JSON] = {"actions": [asdict(action) for action in actions], "mechanisms": means}
        return Injection(self.name, targets, params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Send each agent its steps together with those that undo them."""
        for action in actions_of(injection):
            agent = await self.machines.agent(action.machine)
            await agent.ask(
                "do", self.attached.command_timeout_s, key=action.key, steps=action.steps, undo=action.undo
            )
            self.machines.in_force.add(action.key)

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Make every agent undo its steps.

        Raises HostError also if an agent was lost in the meantime, because the fault then ended early.
        """
        for failure in await asyncio.gather(*map(self._undo, actions_of(injection)), return_exceptions=True):
            if failure is not None:
                raise failure

    def command(self, argv: Sequence[str], node: str) -> Step:
        """Return the step that runs a command from the cluster file, with ``{node}`` and ``{host}`` filled in."""
        host = self.attached.node(node).host
        words = [word.replace("{node}", node).replace("{host}", host) for word in argv]
        return {"run": words, "timeout_s": self.attached.command_timeout_s}

    async def _undo(self, action: MachineAction) -> None:
        agent, takes_s = await self.machines.agent(action.machine), self.attached.command_timeout_s
        if not await agent.ask("undo", takes_s, key=action.key) and action.key in self.machines.in_force:
            await agent.ask("recover", takes_s)
            raise HostError(
                f"{action.machine}: the connection to the agent was lost, so the fault ended at an unknown time"
            )
        self.machines.in_force.discard(action.key)


def in_words(step: Step) -> str:
    """Describe a step for a dry run or a report."""
    if "signal" in step:
        return f"{step['signal']} to {_processes(step['to'])}"
    if "nft" in step:
        return f"nftables: {step['says']}"
    return shlex.join(step["run"]) + (
        f", unless {_processes(step['unless'])} is running" if "unless" in step else ""
    )


def _processes(which: str) -> str:
    return f"PostgreSQL in {which}" if which.startswith("/") else which
