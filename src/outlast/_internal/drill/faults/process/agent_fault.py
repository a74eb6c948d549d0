"""The base class of faults that last as long as a helper program runs on the target host (see host_agents.py)."""

from __future__ import annotations

import signal
from abc import abstractmethod
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import End, Fault, Injection, Mechanism
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.results.history.history import Ending

END_TIMEOUT_S: Final = 5.0
LOG: Final = "log/fault.log"


class AgentFault(Fault):
    """A fault that runs a helper program, its "agent", on each target until the fault is healed.

    ``details["agent"]`` must hold the agent's process name, which starts with ``fault:`` and fits the
    kernel's limit of 15 characters.
    """

    mechanism = Mechanism.AGENT
    module = "outlast._internal.drill.faults.process.host_agents"
    """The module that contains the agent's function."""

    @abstractmethod
    def words(self, params: Mapping[str, JSON]) -> list[str]:
        """Return the name of the agent's function, followed by its arguments."""

    def command(self, cluster: Cluster, params: Mapping[str, JSON]) -> list[str]:
        """Return the agent's function name and arguments for this cluster. The default is ``self.words(params)``."""
        return self.words(params)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Start the agent on each target."""
        function, *arguments = self.command(cluster, injection.params)
        argv = [f"{self.module}:{function}", *arguments]
        for target in injection.targets:
            await cluster.lab.hosts[target].spawn(
                Program(str(injection.details["agent"]), argv, LOG, module=True, host_time=False)
            )

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return None while the agent runs, and otherwise how the fault ended."""
        host = cluster.lab.hosts[injection.targets[0]]
        if host.is_on and await agents(host, str(injection.details["agent"])):
            return None
        return End(Ending.LEAKED, f"the process that maintains the fault on {host.name} exited")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Stop the agents, which undo their changes, and start any services that are not running."""
        name = str(injection.details["agent"])
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            if host.is_on:
                await end_agent(host, name)
        await bring_back(cluster, injection.targets)


async def agents(host: Host, name: str) -> list[int]:
    """Return the pids of the live processes on a host that have this agent name."""
    return [
        process.pid
        for process in await host.processes()
        if process.name == name and process.state not in "ZX"
    ]


async def end_agent(host: Host, name: str) -> None:
    """Send SIGTERM to an agent, so that it undoes its changes and exits. Raises HostError if it does not exit."""
    # resume the agent first, because another fault may have stopped it
    await host.signal(signal.SIGCONT, pids=await agents(host, name))
    await host.signal(signal.SIGTERM, pids=await agents(host, name))

    async def left() -> str:
        return ", ".join(map(str, await agents(host, name)))

    try:
        await wait_for(left, END_TIMEOUT_S, f"{name} on {host.name} to exit")
    except Exception as error:
        raise HostError(str(error)) from error
