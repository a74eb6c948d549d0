"""All Pgpool-II instances of a cluster: a single one, or several whose watchdogs elect a leader.

Only a leader with a quorum holds the virtual IP. By default, the leader runs the failover command once a majority of
the instances have found the same backend to be down.

Source: Pgpool-II 4.3 manual, "Watchdog".
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import WATCHDOG_LEADER, WATCHDOG_STANDBY
from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.hosts.base import Host, Lab
from outlast._internal.lab.interfaces.builds import program_of
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.systems.pgpool import settings
from outlast._internal.systems.pgpool.balancer import PROCESS, BalancerProcess
from outlast._internal.systems.pgpool.pcp import NodeInfo, Pcp, WatchdogInfo
from outlast._internal.systems.pgpool.section import PGPOOL


@dataclass(frozen=True, slots=True)
class ProbedBalancer:
    """The result of probing one balancer.

    Attributes:
        backends: The backends that the balancer reports, or None if it does not respond.
        state: The balancer's state, as ``outlast status`` prints it.
    """

    name: str
    backends: tuple[NodeInfo, ...] | None
    state: str


def entrance(spec: ClusterSpec) -> str:
    """Return the name of the published port through which clients connect.

    The port leads to the virtual IP if the cluster has one, and otherwise to the first Pgpool-II instance.
    """
    first = settings.balancers(spec)[0].name
    return f"{first}/virtual" if spec.virtual_address() else first


def watchdog_state(info: WatchdogInfo | None) -> str:
    """Return the display state of a watchdog member. ``info`` is None if it reported no watchdog status."""
    if info is None or not info.members:
        return "without watchdog"
    if not info.has_quorum:
        return "without quorum"
    return {"LEADER": WATCHDOG_LEADER, "STANDBY": WATCHDOG_STANDBY}.get(info.status, info.status.lower())


class Balancers:
    """The balancers of a cluster, and their hosts in a lab."""

    def __init__(self, lab: Lab, spec: ClusterSpec) -> None:
        self._spec = spec
        self.names = tuple(balancer.name for balancer in settings.balancers(spec))
        self.hosts = tuple(lab.hosts[name] for name in self.names if name in lab.hosts)
        self.entrance = entrance(spec)

    def process(self, host: Host) -> BalancerProcess:
        """Return the process of the balancer on a host."""
        return BalancerProcess(host, program_of(self._spec, PROCESS))

    async def look(self) -> list[ProbedBalancer]:
        """Probe all balancers concurrently. The watchdog leader comes first, and unreachable balancers come last."""

        async def at(host: Host) -> ProbedBalancer:
            backends, state = await asyncio.gather(_backends(host), self._state(host))
            return ProbedBalancer(host.name, backends, "unreachable" if backends is None else state)

        looks = await asyncio.gather(*map(at, self.hosts))
        return sorted(looks, key=lambda look: (look.state != WATCHDOG_LEADER, look.backends is None))

    def watchdog_missing(self, looks: Sequence[ProbedBalancer]) -> str:
        """Return why the watchdog is not healthy, or "" if it is healthy or the cluster has none."""
        if not settings.uses_watchdog(self._spec):
            return ""
        for place, look in enumerate(looks):
            if look.state != (WATCHDOG_STANDBY if place else WATCHDOG_LEADER):
                return f"the Pgpool-II watchdog is not ready: {look.name} is {look.state}"
        if PGPOOL.of(self._spec).get("wd_lifecheck_method") == "external":
            return ""
        waiting = [host.name for host in self.hosts if self.process(host).awaits_life_check()]
        return f"the watchdog life check has not started on {', '.join(waiting)}" if waiting else ""

    async def pcp(self) -> Pcp:
        """Return a PCP client for the watchdog leader. If there is no leader, prefer a balancer that responds."""
        return Pcp(await self._decider())

    async def backends(self) -> tuple[NodeInfo, ...] | None:
        """Return the backends according to the balancer that ``pcp`` selects, or None if it does not respond."""
        return await _backends(await self._decider())

    async def configure(self, spec: ClusterSpec, credentials: Credentials) -> None:
        """Write every balancer's files for a spec."""
        for balancer, host in zip(settings.balancers(spec), self.hosts, strict=True):
            for name, text in settings.files(spec, balancer, credentials).items():
                await host.put(name, text.encode())
            if spec.virtual_address():
                await host.put("ping", settings.command_script(host.folder, "ping").encode(), 0o700)

    async def reload(self) -> None:
        """Reload the configuration of every balancer that responds. Raises PcpError on failure."""
        for host in self.hosts:
            if await _backends(host) is not None:
                await Pcp(host).reload()

    async def _decider(self) -> Host:
        if len(self.hosts) == 1:
            return self.hosts[0]
        states = dict(zip(self.names, await asyncio.gather(*map(self._state, self.hosts)), strict=True))
        silent = watchdog_state(None)
        return min(
            self.hosts, key=lambda host: (states[host.name] != WATCHDOG_LEADER, states[host.name] == silent)
        )

    async def _state(self, host: Host) -> str:
        if not settings.uses_watchdog(self._spec):
            return "running"
        if host.is_on:
            with contextlib.suppress(OutlastError):
                return watchdog_state(await Pcp(host).watchdog_info())
        return watchdog_state(None)


async def _backends(host: Host) -> tuple[NodeInfo, ...] | None:
    if host.is_on:
        with contextlib.suppress(OutlastError):
            return await Pcp(host).nodes()
    return None
