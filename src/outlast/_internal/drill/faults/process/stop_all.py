"""Shuts the entire cluster down cleanly and later starts it again, as for data centre maintenance."""

from __future__ import annotations

import random
import signal
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    flag,
    number,
    pids_of,
)
from outlast._internal.drill.faults.host.host_state import bring_back, end_in_order
from outlast._internal.drill.faults.process.base import OnProcesses
from outlast._internal.drill.faults.process.process_signal import SERVER, has_manager, process_name
from outlast._internal.lab.clusters.service_registry import process_ids, process_names
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces import maintenance
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.results.history.history import Ending


class StopAll(OnProcesses):
    """Shuts down each target's cluster manager and server with SIGTERM. Healing starts them all again.

    ``outlast stop`` adds the parameter ``by_user``, which keeps everything but that healing from starting the targets.
    """

    name = "stop_all_start_all"
    about = "shut down all cluster managers and servers cleanly, then start them together"
    mechanism = Mechanism.SIGNAL
    params = (
        Param("dcs", True, "", "also stop the DCS members, after the other hosts"),
        Param(
            "stop_s",
            20.0,
            "s",
            "how long to wait for the processes to exit; a manager that outlives its server is then killed",
        ),
    )
    on = "all"

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a ``dcs`` value that is not a boolean, and a timeout below one second."""
        flag(params, "dcs")
        number(params, "stop_s", 1)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a host that has no process to stop."""
        for target in targets:
            process_name(cluster, target, SERVER)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the processes to stop. If ``dcs`` is set, the DCS members are added to the targets."""
        dcs = [member.name for member in cluster.spec.dcs] if flag(params, "dcs") else []
        everyone = (*targets, *(name for name in dcs if name not in targets))
        pids: dict[str, JSON] = {name: list(await self._pids(cluster, name, params)) for name in everyone}
        return Injection(self.name, everyone, params, {"pids": pids})

    async def _pids(self, cluster: Cluster, host: str, params: Mapping[str, JSON]) -> list[int]:
        """Return the pids of the processes on a host that must exit."""
        return await _all_pids(cluster, host)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Stop all the nodes together, then the DCS. Raises ClusterError if they do not exit in time."""
        for host in _stopped_by_user(cluster, injection):
            await maintenance.mark_stopped(host)
        for group in reversed(by_need(cluster, injection)):
            for name in group:
                await cluster.lab.hosts[name].signal(signal.SIGTERM, pids=await _manager_pids(cluster, name))

            async def still(group: list[str] = group) -> str:
                left = {name: await _all_pids(cluster, name) for name in group}
                return "; ".join(
                    f"{name}: {plural(len(pids), 'process', 'processes')}"
                    for name, pids in left.items()
                    if pids
                )

            timeout_s, goal = number(injection.params, "stop_s"), f"{', '.join(group)} to shut down"
            try:
                await wait_for(still, timeout_s, goal)
            except ClusterError:
                if not await _kill_hung_managers(cluster, group):
                    raise
                await wait_for(still, timeout_s, goal)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that some processes were running before, and that none is running now, not even a restarted one."""
        count = 0
        for name in injection.targets:
            left = await self._pids(cluster, name, injection.params)
            if left:
                return Effect(False, f"{name}: {plural(len(left), 'process', 'processes')} still running")
            count += len(pids_of(injection, "pids", name))
        return Effect(
            count > 0, f"{plural(count, 'process', 'processes')} on {', '.join(injection.targets)} exited"
        )

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended early (``LEAKED``) if any of the target's processes is running again."""
        (target,) = injection.targets
        left = await self._pids(cluster, target, injection.params)
        return (
            End(Ending.LEAKED, f"{plural(len(left), 'process', 'processes')} running on {target}")
            if left
            else None
        )

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Complete the shutdown if it was interrupted, then start the DCS, and then the other hosts."""
        for group in reversed(by_need(cluster, injection)):
            pids = {name: pids_of(injection, "pids", name) for name in group}
            told = {name: set(pids[name]).intersection(await _manager_pids(cluster, name)) for name in group}
            await end_in_order(cluster, told, pids, number(injection.params, "stop_s"))
        for host in _stopped_by_user(cluster, injection):
            maintenance.unmark_stopped(host)
        for group in by_need(cluster, injection):
            await bring_back(cluster, group)


def _stopped_by_user(cluster: Cluster, injection: Injection) -> list[Host]:
    if not injection.params.get("by_user"):
        return []
    return [cluster.lab.hosts[name] for name in injection.targets]


def by_need(cluster: Cluster, injection: Injection) -> tuple[list[str], list[str]]:
    """Split the targets into startup order: first the DCS members, then the other hosts, which depend on them."""
    dcs = {member.name for member in cluster.spec.dcs}
    members = [name for name in injection.targets if name in dcs]
    return members, [name for name in injection.targets if name not in dcs]


async def _kill_hung_managers(cluster: Cluster, nodes: list[str]) -> bool:
    """Kill any cluster manager that has stopped its server but has not exited, as systemd would.

    Returns whether any manager was killed. A server that is still shutting down is never killed, because that
    would be a crash instead of the clean shutdown that was requested.
    """
    killed = False
    for node in nodes:
        if has_manager(cluster, node) and not await process_ids(
            cluster, node, process_name(cluster, node, SERVER)
        ):
            pids = await _manager_pids(cluster, node)
            await cluster.lab.hosts[node].signal(signal.SIGKILL, pids=pids)
            killed = killed or bool(pids)
    return killed


async def _manager_pids(cluster: Cluster, node: str) -> list[int]:
    """Return the pids that get the shutdown signal.

    If the node's cluster manager stops the server itself, these are only the manager's pids. Otherwise they are the
    pids of all the node's processes.
    """
    if not (has_manager(cluster, node) and system(cluster.spec.system).manager_starts_server):
        return await _all_pids(cluster, node)
    return await process_ids(cluster, node, process_names(cluster, node)[0])


async def _all_pids(cluster: Cluster, node: str) -> list[int]:
    names = process_names(cluster, node)
    return [pid for name in names for pid in await process_ids(cluster, node, name)]


FAULTS: Final[tuple[Fault, ...]] = (StopAll(),)
