"""Faults that send one signal to processes selected by name: kill, stop and pause.

SIGKILL simulates a crash, and SIGTERM an unplanned clean shutdown. SIGSTOP simulates a process that hangs
while its host, and therefore its TCP connections, stay up.
"""

from __future__ import annotations

import random
import signal
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection, Mechanism, Param, pids_of
from outlast._internal.drill.faults.host.host_state import bring_back, end_in_order
from outlast._internal.drill.faults.probes import pause_ended, signal_effect
from outlast._internal.drill.faults.process.base import OnProcesses
from outlast._internal.drill.faults.proofs import (
    SignalledProcesses,
    on_every_target,
)
from outlast._internal.lab.clusters.service_registry import process_ids, process_names
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts
from outlast._internal.lab.interfaces.service import SERVICES, Service
from outlast._internal.results.history.history import Ending

MANAGER: Final = "manager"
"""The generic process name for a node's cluster manager, on any system."""

SERVER: Final = "server"
"""The generic process name for a host's server, on any system."""


END_TIMEOUT_S: Final = 20.0

_WHICH = Param(
    "process",
    "postgres",
    "",
    "process to signal: postgres (including backends), postmaster, manager (patroni or pg_autoctl), etcd, or server "
    "(the node's main server process)",
)


class ProcessSignal(OnProcesses):
    """Sends a signal to a process.

    The fault took effect if the original processes are gone or, for SIGSTOP, stopped.
    """

    mechanism = Mechanism.SIGNAL
    params: tuple[Param, ...] = (_WHICH,)

    def __init__(self, name: str, about: str, number: signal.Signals) -> None:
        self.name = name
        self.about = about
        self.number = number
        self.lasts = number is signal.SIGSTOP

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject a process name that a target does not have, and SIGTERM to a parent alone, such as the postmaster."""
        process = str(params.get("process", SERVER))
        if self.number is signal.SIGTERM and (tree := _parents(cluster).get(process)):
            raise ConfigError(
                f"SIGTERM would not stop the {process}, because it waits for all clients to disconnect",
                hint=f"set `process: {tree}`, or use process_kill or process_pause",
            )
        for target in targets:
            # A node is stopped cleanly by stopping its cluster manager. On a node without a manager, the
            # server is stopped instead.
            is_clean_stop = self.number is signal.SIGTERM and len(process_names(cluster, target)) == 1
            check_process(cluster, target, SERVER if is_clean_stop and process == MANAGER else process)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the process's pids on each target."""
        pids: dict[str, JSON] = {}
        for target in targets:
            pids[target] = list(await find(cluster, target, str(params["process"])))
        return Injection(self.name, targets, params, {"pids": pids})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        for target in injection.targets:
            await cluster.lab.hosts[target].signal(self.number, pids=pids_of(injection, "pids", target))

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the recorded processes are gone or, for SIGSTOP, stopped."""
        process, pauses, effects = str(injection.params["process"]), self.number is signal.SIGSTOP, []
        for target in injection.targets:
            pids = pids_of(injection, "pids", target)
            effects.append(await signal_effect(cluster.lab.hosts[target], pids, process, pauses=pauses))
        effect = on_every_target(effects)
        if effect.bit and process in _parents(cluster):
            return Effect(True, f"{effect.words}; its child processes were not signalled")
        return effect

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that a paused process has resumed or died, or that a terminated process has been restarted."""
        (target,) = injection.targets
        process, before = str(injection.params["process"]), pids_of(injection, "pids", target)
        host = cluster.lab.hosts[target]
        if self.number is signal.SIGSTOP:
            return await pause_ended(host, before, process)
        running = dict.fromkeys(await find(cluster, target, process) if host.is_on else (), "R")
        end = SignalledProcesses(process, target, before, running, pauses=False).end()
        return End(Ending.LEAKED, end.evidence) if end and self.lasts else end

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Resume paused processes or wait for terminating ones to exit, then start any missing services."""
        if self.number is signal.SIGTERM:
            pids = {target: pids_of(injection, "pids", target) for target in injection.targets}
            await end_in_order(cluster, pids, pids, END_TIMEOUT_S)
        for target in injection.targets:
            host = cluster.lab.hosts[target]
            if self.number is signal.SIGSTOP and host.is_on:
                await host.signal(signal.SIGCONT, pids=pids_of(injection, "pids", target))
        await bring_back(cluster, injection.targets)


async def find(cluster: Cluster, node: str, process: str) -> list[int]:
    """Return the pids of a named process on a node. Raises ConfigError if the node has no such process name."""
    name = process_name(cluster, node, process)
    if (tree := _parents(cluster).get(name)) is None:
        return await process_ids(cluster, node, name)
    server = await process_ids(cluster, node, tree)
    running = await cluster.lab.hosts[node].processes()
    return [info.pid for info in running if info.pid in server and info.parent not in server]


def check_process(cluster: Cluster, node: str, process: str) -> None:
    """Raise ConfigError if a node has no such process, or if ``manager`` is requested on a node without one."""
    process_name(cluster, node, process)
    if process == MANAGER and not has_manager(cluster, node):
        raise ConfigError(f"{node} has no cluster manager", hint=f"set `process: {SERVER}`")


def has_manager(cluster: Cluster, node: str) -> bool:
    """Return whether a host has a cluster manager.

    A host with more than one process name normally has a manager, and the first name is the manager's. The exception
    is a service, such as a proxy, that declares its own processes. Such a service has no manager.
    """
    if isinstance(cluster, HasSealedHosts):
        return cluster.has_manager(node)
    kind = _service_kind(cluster, node)
    return len(process_names(cluster, node)) > 1 and not (kind is not None and kind.processes)


def _service_kind(cluster: Cluster, host: str) -> Service | None:
    return next(
        (SERVICES.get(service.kind) for service in cluster.spec.services if service.name == host), None
    )


def _parents(cluster: Cluster) -> Mapping[str, str]:
    return system(cluster.spec.system).parent_processes


def process_name(cluster: Cluster, node: str, process: str) -> str:
    """Translate ``manager`` or ``server`` to the node's actual process name. Other valid names are unchanged.

    Raises ConfigError if the node has no such process.
    """
    names = process_names(cluster, node)
    if process == MANAGER and len(names) == 1:
        return names[0]  # a clean stop of a node without a manager stops its server
    if process == SERVER and names and (kind := _service_kind(cluster, node)) and kind.processes:
        return kind.processes[-1]
    parents = [parent for parent, tree in _parents(cluster).items() if tree in names]
    return program_named(node, process, names, parents)


def program_named(host: str, process: str, main: Sequence[str], others: Iterable[str] = ()) -> str:
    """Return the program that the parameter ``process`` means on a host, in any place. Raises ConfigError.

    Args:
        main: The host's programs, from its cluster manager to its server.
        others: The programs that are known only by their own names.
    """
    programs = {name: name for name in (*main, *others)}
    if main:
        programs[SERVER] = main[-1]
    if len(main) > 1:
        programs[MANAGER] = main[0]
    if process not in programs:
        hint = f"choose one of: {', '.join(programs)}" if programs else None
        raise ConfigError(f"{host} has no process named {process}", hint=hint)
    return programs[process]


PROCESS_KILL = ProcessSignal(
    "process_kill", "kill the selected processes with SIGKILL, simulating a crash", signal.SIGKILL
)
PROCESS_STOP = ProcessSignal("process_stop", "shut down the selected processes with SIGTERM", signal.SIGTERM)
PROCESS_PAUSE = ProcessSignal(
    "process_pause",
    "suspend the selected processes with SIGSTOP while the host stays up",
    signal.SIGSTOP,
)
FAULTS: Final[tuple[Fault, ...]] = (PROCESS_KILL, PROCESS_STOP, PROCESS_PAUSE)
