"""Freezes a host: nothing on it runs and it answers no packets, until it resumes where it left off.

SIGSTOP alone is not enough, because the kernel still acknowledges packets on behalf of a stopped process. The
host's network link is therefore disconnected first. To its peers the host appears dead, while its own
processes get no notice of the freeze. Its clocks keep running.
"""

from __future__ import annotations

import random
import signal
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, pids_of
from outlast._internal.drill.faults.host.host_state import answers, bring_back
from outlast._internal.lab.hosts.base import Host, ProcessInfo
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.results.history.history import Ending

ROUNDS_MAX: Final = 20
"""The maximum number of passes to catch processes that were forked while the others were being stopped."""


class HostFrozen(Fault):
    """Disconnects a host and stops all its processes. Healing resumes them and then reconnects the host."""

    name = "host_frozen"
    about = "freeze a host, like a paused virtual machine"
    mechanism = Mechanism.CABLE

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the processes that are already stopped, so that healing does not resume them."""
        stopped: dict[str, JSON] = {}
        for target in targets:
            host = cluster.lab.hosts[target]
            if not host.is_on:
                raise HostError(f"cannot freeze {target}: the host is powered off")
            stopped[target] = [process.pid for process in await host.processes() if _is_stopped(process)]
        return Injection(self.name, targets, params, {"stopped_before": stopped})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Disconnect each host, then send SIGSTOP repeatedly until no process is left running."""
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            await host.plug(False)
            for _round in range(ROUNDS_MAX):
                moving = [process.pid for process in await _programs(host) if not _is_stopped(process)]
                if not moving:
                    break
                await host.signal(signal.SIGSTOP, pids=moving)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that every process is stopped and that the hosts are unreachable."""
        count = 0
        for target in injection.targets:
            programs = await _programs(cluster.lab.hosts[target])
            moving = [process.name for process in programs if not _is_stopped(process)]
            if moving:
                return Effect(
                    False,
                    f"{target}: these processes are still running: {', '.join(sorted(set(moving))[:4])}",
                )
            if how := await answers(cluster, target):
                return Effect(False, f"{target} {how}")
            count += len(programs)
        return Effect(True, f"{plural(count, 'process', 'processes')} suspended; no response on the network")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the host is reachable again, or that its processes were killed or resumed."""
        (target,) = injection.targets
        if how := await answers(cluster, target):
            return End(Ending.LEAKED, f"{target} {how}")
        if not (programs := await _programs(cluster.lab.hosts[target])):
            return End(Ending.RECOVERED, f"the suspended processes on {target} were killed, as by fencing")
        if not any(map(_is_stopped, programs)):
            return End(Ending.LEAKED, f"the processes on {target} are no longer suspended")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Resume the processes that this fault stopped, reconnect the hosts, and start any missing services."""
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            if host.is_on:
                before = pids_of(injection, "stopped_before", target)
                stopped = [process.pid for process in await _programs(host) if _is_stopped(process)]
                await host.signal(signal.SIGCONT, pids=[pid for pid in stopped if pid not in before])
                await host.plug(True)
        await bring_back(cluster, injection.targets)


async def _programs(host: Host) -> list[ProcessInfo]:
    """Return a host's live processes, except its init."""
    return [process for process in await host.processes() if process.pid != 1 and process.state not in "ZX"]


def _is_stopped(process: ProcessInfo) -> bool:
    return process.state in "Tt"


FAULTS: Final[tuple[Fault, ...]] = (HostFrozen(),)
